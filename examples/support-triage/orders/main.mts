/** Runs the order service, as the actor whose secret is in `COTAL_SECRET_FILE`. */
import { writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hostEndpoint } from "cotal/endpoint";
import { fromSecret } from "cotal/signed-in";
import { ORDERS } from "./service.mts";

const host = await hostEndpoint(fromSecret(), ORDERS);
// For the container's health check.
writeFileSync(join(tmpdir(), "ready"), "");

process.once("SIGTERM", () => void host.drain());
const error = await host.closed;
if (error !== undefined) throw error;
