/** Runs the tests of stock clients on three brokers, with the clients on another server than the daemons. */
await import("./stock-client.slow.test.ts?cluster");
