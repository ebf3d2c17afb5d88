/** A persona's `sandbox`. See docs/coding/sandbox.md. */
import { z } from "zod";

/** The hosts that a sandbox may connect to. Without a list, its network is not limited. */
export type SandboxLimits = { readonly hosts?: readonly string[] | undefined };

const HOST = /^(?:(?:\*\.)?[a-z\d_-]+(?:\.[a-z\d_-]+)*|\[[\da-f:]+\])(?::([1-9]\d{0,4}))?$/;
const MAX_PORT = 65_535;
const LOOPBACK = /^(?:localhost|127\.0\.0\.1)(?::(\d+))?$/;

/** Returns the port of an entry that names a service on the manager's own machine. */
export const loopbackPort = (host: string): number | undefined => Number(LOOPBACK.exec(host)?.[1]) || undefined;

export const SandboxHost = z
  .string()
  .max(260)
  .toLowerCase()
  .refine(
    (host) => HOST.test(host) && Number(HOST.exec(host)?.[1] ?? 0) <= MAX_PORT,
    'expected a host such as api.example.com, "*.example.com" or localhost:8080',
  )
  .refine((host) => !LOOPBACK.test(host) || loopbackPort(host) !== undefined, "add a port, as in localhost:8080");

/** Returns undefined if the persona has no sandbox. */
export function sandboxOf(persona: {
  readonly sandbox?: boolean | SandboxLimits | undefined;
}): SandboxLimits | undefined {
  const { sandbox = false } = persona;
  if (typeof sandbox === "object") return sandbox;
  return sandbox ? {} : undefined;
}

/** Whether an entry of `hosts` covers `host`, which has the form of an entry too. */
export function allowsHost(hosts: readonly string[], host: string): boolean {
  const forms = [host, host.replace(/:\d+$/, "")];
  return hosts.some((entry) =>
    forms.some((form) => (entry.startsWith("*.") ? form.endsWith(entry.slice(1)) : form === entry)),
  );
}

/** Returns the limits that allow only what all the given ones do, or undefined if none is given. */
export function strictest(...given: (SandboxLimits | undefined)[]): SandboxLimits | undefined {
  if (given.every((limits) => limits === undefined)) return undefined;
  const lists = given.map((limits) => limits?.hosts).filter((hosts) => hosts !== undefined);
  if (lists.length === 0) return {};
  return { hosts: [...new Set(lists.flat())].filter((host) => lists.every((hosts) => allowsHost(hosts, host))) };
}
