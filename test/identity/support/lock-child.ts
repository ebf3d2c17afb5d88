/**
 * Locks the given file, reports after a garbage collection, and holds the lock until killed. Run with `--expose-gc`.
 */
import { setImmediate as soon } from "node:timers/promises";
import { withFileLock } from "../../../shared/core/keys/file-lock.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";

const [path = ""] = process.argv.slice(2);
const held = (): CotalError => new CotalError(ErrorCode.Unavailable, "held");
setInterval(() => undefined, 60_000);
void withFileLock({ path, waitMs: 60_000, held }, async () => {
  void soon().then(() => {
    globalThis.gc?.();
    process.stdout.write("held\n");
  });
  await new Promise(() => undefined);
});
