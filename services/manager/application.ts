/** Registers the application with the manager. */
import { CODING, CODING_SETTINGS } from "../../coding/manager/application.ts";
import { type ManagerApplication, operationTableOf } from "./extension.ts";

export const APPLICATION: ManagerApplication | undefined = CODING;

export const OPERATION_TABLE = operationTableOf(APPLICATION);

export const ADDED_SETTINGS = { ...CODING_SETTINGS };
