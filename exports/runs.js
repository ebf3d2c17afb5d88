export * from "#entry/runs";
