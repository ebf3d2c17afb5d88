/** Runs these tests on three brokers, with the clients on another server than the daemons. */
await import("./stock-endpoints.slow.test.ts?cluster");
