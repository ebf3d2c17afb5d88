export * from "#entry/serving";
