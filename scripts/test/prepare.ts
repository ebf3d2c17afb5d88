/** Fetches the agent programs and container images ahead of `test:slow`, which would otherwise wait for them. */
import { installAgents } from "../../test/agent-programs/install.ts";
import { findDocker } from "./docker.ts";

await installAgents();
findDocker(process.cwd());
