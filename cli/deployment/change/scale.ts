/** The step of `deploy/scale` that stores the new numbers of instances, and says what they will do. */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { UsageError } from "../../core/exit.ts";
import type { Output } from "../../core/output/output.ts";
import { plural, table } from "../../core/output/text.ts";
import type { Checkout } from "../checkout.ts";
import { MAX_INSTANCES, saveDescription } from "../description.ts";
import { Label, STATELESS_SERVICES, isManager, readProject } from "../docker-facts.ts";
import { applyDescription, currentDescription, layOut } from "../generate/generate.ts";
import { sharedInstances } from "../generate/instances.ts";
import type { Layout } from "../generate/layout.ts";

const SHARED = "--shared";

/** What several instances of each daemon do. */
const EFFECTS: Readonly<Record<string, string>> = {
  provisioner: "They share requests, submissions and timers.",
  "auth-plane": "One is active. The others are only standbys, and add no capacity.",
  "auth-edge": "They share sign-ins.",
  delivery: "They share requests, and the fan-out of posts unless you have fixed it with cotal groups set.",
  workflow: "They share runs.",
  serving:
    "They share the HTTP requests of all spaces. For each service's commands, one is active and the others are standbys.",
  a2a: "They share the A2A calls of all spaces.",
  manager: "They share new agents and tasks. Each has its own workspace.",
};

function parseCounts(args: readonly string[], services: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const argument of args) {
    const [, name = "", digits] = /^(.*)=(\d+)$/.exec(argument) ?? [];
    if (!services.includes(name) || counts.has(name)) {
      throw new UsageError(`cannot use ${JSON.stringify(argument)}`, {
        next: `write DAEMON=NUMBER, such as delivery=3, once for any of ${services.join(", ")}`,
      });
    }
    const count = Number(digits);
    if (count < 1 || count > MAX_INSTANCES) throw new UsageError(`${name} needs 1 to ${MAX_INSTANCES} instances`);
    counts.set(name, count);
  }
  return counts;
}

const daemonsOf = ({ base }: Layout): string[] => [
  ...STATELESS_SERVICES.filter((name) => name in base.services),
  ...Object.keys(base.services).filter(isManager),
];

const instancesOf = (layout: Layout, name: string, space: string): number =>
  Math.max(layout.description.spaces[space]?.[name] ?? 0, sharedInstances(layout, name, space));

function showScale(layout: Layout, spaces: readonly string[], out: Output): void {
  const daemons = daemonsOf(layout);
  const rows = spaces.map((space) => [space, ...daemons.map((name) => String(instancesOf(layout, name, space)))]);
  out.lines(...table([["space", ...daemons], ...rows]));
}

function describe(layout: Layout, name: string, count: number): string[] {
  const effect = count > 1 ? (EFFECTS[isManager(name) ? "manager" : name] ?? "") : "";
  const ports = layout.services
    .filter((service) => service.name !== name && service.labels[Label.InstanceOf] === "auth-edge")
    .flatMap((edge) => layout.ports[`${edge.name}:8443`] ?? []);
  const hasPorts = name === "auth-edge" && ports.length > 0;
  return [
    `${name}: ${plural(count, "instance")}. ${effect}`.trimEnd(),
    ...(hasPorts ? [`  The public exchange is also on port ${ports.join(", ")}. Put a load balancer in front.`] : []),
  ];
}

export async function scale(checkout: Checkout, [space, ...args]: readonly string[], out: Output): Promise<void> {
  const base = readProject(checkout, "base.json");
  const description = currentDescription(checkout, base, out);
  const before = layOut(description, base);
  const spaces = Object.keys(description.spaces);
  const isShared = space === undefined || space === SHARED;
  if (!isShared && !spaces.includes(space)) {
    const next = spaces.length === 0 ? "run docker compose up -d --wait first" : `use one of ${spaces.join(", ")}`;
    throw notExecuted(ErrorCode.NotFound, `the deployment has no space ${JSON.stringify(space)}`, next);
  }
  if (args.length === 0) return showScale(before, isShared ? spaces : [space], out);

  const sharedNames = [...new Set([...STATELESS_SERVICES, ...Object.keys(description.shared)])];
  const counts = parseCounts(args, isShared ? sharedNames : daemonsOf(before));
  Object.assign(isShared ? description.shared : (description.spaces[space] ?? {}), Object.fromEntries(counts));
  saveDescription(checkout, description);
  const layout = layOut(description, base);
  await applyDescription(checkout, layout, out);
  for (const [name, wanted] of counts) {
    const count = isShared ? wanted : instancesOf(layout, name, space);
    out.lines(...describe(layout, name, count));
    if (count > wanted) out.lines(`  There cannot be ${wanted}, because ${count} instances are shared by all spaces.`);
  }
  const removed = before.services.filter(({ name }) => !layout.services.some((service) => service.name === name));
  for (const { name } of removed.filter(({ from }) => isManager(from)))
    out.lines(`${name} stops with its agents, and its volumes stay. See docs/operate/scale.md#managers.`);
}
