/** Registers the application with the console's pages. */
import { CODING } from "./changes/application.ts";
import { registerApplication } from "./extension.ts";

registerApplication(CODING);
