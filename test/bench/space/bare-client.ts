/** A process with a single nats.js connection: the baseline for daemon memory. */
import { connect } from "@nats-io/transport-node";

const nc = await connect({ servers: process.argv[2] ?? "" });
process.on("disconnect", () => void nc.close());
process.send?.("up");
