/** Whether the tests of the sandbox run. In CI they always do, and fail if bubblewrap does not work. */
import { requireBubblewrap } from "../../../shared/agents/sandbox/bubblewrap.ts";

function isAvailable(): boolean {
  try {
    return requireBubblewrap({ env: process.env }) !== "";
  } catch {
    return false;
  }
}

export const TESTS_SANDBOX = process.env["CI"] !== undefined || isAvailable();
