/** Queries a local daemon's `/readyz` route. */
import { z } from "zod";
import { parseJson } from "../../shared/core/contract/json.ts";
import { isUnregistered } from "../../shared/daemon/registration-check.ts";
import { LOOPBACK } from "../../shared/local/state-folder.ts";
import { fetchText } from "./fetch-text.ts";

const Readyz = z.looseObject({
  checks: z.array(z.looseObject({ name: z.string(), ok: z.boolean(), detail: z.string(), next: z.string() })),
});
export type HealthCheck = z.infer<typeof Readyz>["checks"][number];

/** Returns `undefined` if the daemon gives no valid response. */
export async function healthChecks(port: number): Promise<readonly HealthCheck[] | undefined> {
  const text = await fetchText(`http://${LOOPBACK}:${port}/readyz`);
  const parsed = Readyz.safeParse(text === undefined ? undefined : parseJson(text));
  return parsed.data?.checks;
}

export async function failingChecks(port: number): Promise<readonly HealthCheck[] | undefined> {
  return (await healthChecks(port))?.filter(({ ok }) => !ok);
}

/** Whether the daemon has opened the space and registered there. It has no checks for a space that it has not found. */
export async function servesSpace(port: number, space: string): Promise<boolean> {
  return showsServed((await healthChecks(port)) ?? [], space);
}

export function showsServed(checks: readonly HealthCheck[], space: string): boolean {
  return checks.some(({ name, ok }) => ok && name === `loop:space:${space}`) && !isUnregistered(checks, space);
}

/** Matches the checks of one space: `loop:space:main`, `connection:main.store`, `claim:main`, `plane:main` or `calls:main`. */
const SPACE_CHECK = /^(?:loop:space:|connection:|claim:|plane:|calls:)([^.]+)/;

/** Undefined for a check of the whole process. */
export const spaceOfCheck = (name: string): string | undefined => SPACE_CHECK.exec(name)?.[1];
