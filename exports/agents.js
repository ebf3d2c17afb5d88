export * from "#entry/agents";
