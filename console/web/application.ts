/** Registers the application with the console's pages. */
import { CODING } from "../../coding/console/web/application.ts";
import { registerApplication } from "./extension.ts";

registerApplication(CODING);
