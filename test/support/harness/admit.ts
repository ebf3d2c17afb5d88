/** Runs before each file of the slow suite. */
import { afterAll } from "vitest";
import { ADMISSION_FOLDER, waitForAdmission } from "./admission.ts";

const folder = process.env[ADMISSION_FOLDER];
if (folder !== undefined) afterAll(await waitForAdmission(folder));
