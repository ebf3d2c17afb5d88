export * from "#entry/signing";
