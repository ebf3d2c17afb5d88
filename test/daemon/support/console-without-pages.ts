/** The console's server as a process of its own. A checkout would have to build the pages, so it has none. */
import { consoleConfig } from "../../../console/server/config.ts";
import { startConsole } from "../../../console/server/server.ts";

const { url } = await startConsole(consoleConfig.read({ env: process.env }).values, new Map());
process.send?.({ url });
