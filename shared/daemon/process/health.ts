/**
 * A daemon's named health checks: one per connection, lease and loop. Each component updates its own check, so reading
 * a report cannot block on a broken component.
 *
 * Invariants
 * 1. A new check fails until its component reports otherwise.
 * 2. The daemon is ready only when every check passes.
 * 3. A failing check states the problem and the next step, with secrets redacted.
 */
import { CotalError, ErrorCode } from "../../core/contract/errors.ts";
import { safeText } from "./redact.ts";

export type CheckReport = {
  readonly name: string;
  readonly ok: boolean;
  readonly detail: string;
  /** What to do about a failure. Empty while the check passes. */
  readonly next: string;
};

export type HealthReport = { readonly status: "ok" | "failing"; readonly checks: readonly CheckReport[] };

/** The handle with which a component updates its check. */
export type Check = {
  readonly ok: (detail?: string) => void;
  readonly fail: (detail: string, next: string) => void;
  readonly remove: () => void;
};

export type HealthListener = (report: CheckReport | { readonly name: string; readonly removed: true }) => void;

export type Health = {
  /** Registers a check such as `connection:front`. Throws if the name is in use. */
  readonly check: (name: string) => Check;
  readonly report: () => HealthReport;
  readonly onChange: (listener: HealthListener) => void;
};

/** Enough for every connection of 100 spaces. */
const MAX_CHECKS = 1024;
const MAX_TEXT = 300;
const CHECK_NAME = /^[a-z][A-Za-z0-9_.:-]{0,63}$/;

export function createHealth(): Health {
  const checks = new Map<string, CheckReport>();
  const listeners: HealthListener[] = [];

  function notify(change: Parameters<HealthListener>[0]): void {
    for (const listener of listeners) listener(change);
  }

  function put(report: CheckReport): void {
    checks.set(report.name, report);
    notify(report);
  }

  return {
    check: (name) => {
      if (!CHECK_NAME.test(name))
        throw new CotalError(ErrorCode.Internal, `${JSON.stringify(name)} is not a valid check name`);
      if (checks.has(name)) throw new CotalError(ErrorCode.AlreadyExists, `the check ${name} is already registered`);
      if (checks.size >= MAX_CHECKS) {
        throw new CotalError(ErrorCode.ResourceExhausted, `the limit of ${MAX_CHECKS} health checks is reached`, {
          next: "serve fewer spaces in this process",
        });
      }
      let removed = false;
      const set = (report: CheckReport): void => {
        // After removal, the name may belong to a new check.
        if (!removed) put(report);
      };
      set({ name, ok: false, detail: "no status reported yet", next: "wait; this check has just started" });
      return {
        ok: (detail = "") => set({ name, ok: true, detail: safeText(detail, MAX_TEXT), next: "" }),
        fail: (detail, next) =>
          set({ name, ok: false, detail: safeText(detail, MAX_TEXT), next: safeText(next, MAX_TEXT) }),
        remove: () => {
          if (removed) return;
          removed = true;
          checks.delete(name);
          notify({ name, removed: true });
        },
      };
    },
    report: () => {
      const all = [...checks.values()];
      return { status: all.every(({ ok }) => ok) ? "ok" : "failing", checks: all };
    },
    onChange: (listener) => {
      listeners.push(listener);
    },
  };
}
