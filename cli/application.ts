/** Registers the application with the CLI. The console's server, which uses some of the CLI's code, imports this too. */
import { CODING } from "../coding/cli/application.ts";
import { registerApplication } from "./extension.ts";

registerApplication(CODING);
