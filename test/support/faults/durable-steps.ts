/**
 * Preload (`--import`) that kills a daemon with SIGKILL before or after its nth durable step on the wire: a marker with
 * its batch, a membership row or a deleted copy. Nothing is stored after that step.
 *
 * - `COTAL_TEST_DIE`: `before:3`, `after:3`, or `stop:3` for SIGSTOP after the step.
 * - `COTAL_TEST_DIE_FILE`: a file with the same value, to start counting later. It is read on SIGUSR2 and removed once
 *   counting begins.
 * - `COTAL_TEST_DURABLE`: a subject pattern that selects other steps.
 */
import { readFileSync, rmSync } from "node:fs";

type Publish = (this: Protocol, subject: string, ...rest: readonly unknown[]) => void;
type Protocol = { readonly flush: () => Promise<void> };
type Internal = { readonly ProtocolHandler: { readonly prototype: { publish: Publish } } };

const { COTAL_TEST_DIE = "", COTAL_TEST_DIE_FILE: file, COTAL_TEST_DURABLE: pattern } = process.env;
const DURABLE =
  pattern === undefined
    ? /^cotal\.[^.]+\.dlvpos\.|^\$KV\.cotal_members_|^\$JS\.API\.STREAM\.MSG\.DELETE\.DLV_/
    : new RegExp(pattern);

let [when, at] = read(COTAL_TEST_DIE);
let steps = 0;

function read(text: string): [string, number] {
  const [kind = "", number = "0"] = text.trim().split(":");
  return [kind, Number(number)];
}

if (file !== undefined) {
  process.on("SIGUSR2", () => {
    [when, at] = read(readFileSync(file, "utf8"));
    steps = 0;
    rmSync(file);
  });
}

if (file !== undefined || at > 0) {
  // `require` would load the CommonJS build, which the daemon does not use.
  const { ProtocolHandler } = (await import("@nats-io/nats-core/internal")) as unknown as Internal;
  const { publish } = ProtocolHandler.prototype;
  const end = (): void => void process.kill(process.pid, when === "stop" ? "SIGSTOP" : "SIGKILL");
  ProtocolHandler.prototype.publish = function (subject, ...rest) {
    if (at === 0 || !DURABLE.test(subject)) return publish.call(this, subject, ...rest);
    steps += 1;
    if (steps > at) return undefined;
    if (steps < at) return publish.call(this, subject, ...rest);
    if (when === "before") end();
    publish.call(this, subject, ...rest);
    // A reply to a later message proves that the broker has received this one.
    void this.flush().then(end);
    return undefined;
  };
}
