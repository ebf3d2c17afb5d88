/** The baseline of the `cli` benchmark: connects without authentication, publishes once and exits. */
import process from "node:process";
import { connect } from "@nats-io/transport-node";

const connection = await connect({ servers: process.argv.slice(2) });
connection.publish("general", "hello");
await connection.flush();
await connection.close();
