/**
 * The table of daemons. It drives the launcher, key folders, common settings and generated docs, and a test checks the
 * deploy files against it. Permissions and lists of allowed callers are deliberately not derived from it.
 */
import type { BuiltProfile, ScopeOf } from "../../profiles/matrix.ts";
import type { AuthMode } from "../../core/contract/space-settings.ts";
import type { ServeScope } from "../../endpoints/permissions.ts";

/** A profile whose permission template can be filled in from a `ServeScope`, which identifies one daemon instance. */
export type InstanceProfile = { [Name in BuiltProfile]: ServeScope extends ScopeOf<Name> ? Name : never }[BuiltProfile];

export type DaemonSpec = {
  /** Its name in messages, after "the". */
  readonly title: string;
  /** Printed by `cotal up` when the daemon is ready. */
  readonly purpose: string;
  /** The auth modes in which it runs. */
  readonly modes: readonly AuthMode[];
  /** Its `--max-semi-space-size`; see `launcher/processes/daemon-memory.ts`. */
  readonly semiSpaceMib: number;
  /** The services of `docker-compose.yml` that run it. */
  readonly containers: readonly string[];
  /** If set, the daemon gets no signing keys. It can request credentials with these profiles only. */
  readonly issuedProfiles?: readonly InstanceProfile[];
};

const TABLE = {
  provisioner: {
    title: "provisioner",
    purpose: "streams, buckets and admin commands",
    modes: ["user", "static", "open"],
    semiSpaceMib: 8,
    containers: ["provisioner"],
  },
  auth: {
    title: "auth service",
    purpose: "sign-in, and the identities of agents and runs",
    modes: ["user", "static"],
    // With less, objects of logins in progress survive into V8's long-lived heap, which frees them late.
    semiSpaceMib: 8,
    containers: ["auth-plane", "auth-edge"],
  },
  delivery: {
    title: "delivery service",
    purpose: "history and offline delivery",
    modes: ["user", "static", "open"],
    semiSpaceMib: 4,
    containers: ["delivery"],
  },
  workflow: {
    title: "workflow host",
    purpose: "durable workflow runs",
    modes: ["user", "static"],
    semiSpaceMib: 16,
    containers: ["workflow"],
    issuedProfiles: ["workflow", "journal-writer", "run-pruner"],
  },
  serving: {
    title: "serving gateway",
    purpose: "durable commands over HTTP",
    modes: ["user", "static"],
    semiSpaceMib: 8,
    containers: ["serving"],
    issuedProfiles: ["serving", "serving-caller"],
  },
  a2a: {
    title: "A2A server",
    purpose: "published agents and workflows",
    modes: ["user", "static"],
    semiSpaceMib: 8,
    containers: ["a2a"],
    issuedProfiles: ["a2a"],
  },
  manager: {
    title: "manager",
    purpose: "starts and supervises agents",
    modes: ["user", "static"],
    semiSpaceMib: 4,
    containers: ["manager"],
    issuedProfiles: ["supervisor", "transfer-reader"],
  },
} as const satisfies Record<string, DaemonSpec>;

/** A daemon's name is also that of its folder in `services/`, its actor, its key folder and its metrics. */
export type DaemonName = keyof typeof TABLE;

export const DAEMONS: Readonly<Record<DaemonName, DaemonSpec>> = TABLE;
export const DAEMON_NAMES = Object.keys(TABLE) as readonly DaemonName[];

/** Daemons that `cotal up --without` can leave out. Messaging and endpoints work without them. */
export const OPTIONAL_DAEMONS: readonly string[] = ["manager", "workflow", "serving", "a2a"];

export const daemonsFor = (mode: AuthMode, without: readonly string[] = []): DaemonName[] =>
  DAEMON_NAMES.filter((name) => DAEMONS[name].modes.includes(mode) && !without.includes(name));

export const hasSigningKeys = (name: DaemonName): boolean => DAEMONS[name].issuedProfiles === undefined;

/** The name of one of a daemon's own settings, such as `COTAL_AUTH_KEYS`. */
export const daemonVariable = (name: DaemonName, suffix: string): `COTAL_${string}` =>
  `COTAL_${name.toUpperCase()}_${suffix}`;
