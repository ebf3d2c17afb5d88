/**
 * `cotal doctor` findings for each NATS server: unsupported version, unsuitable limits, low disk space, a long sync
 * interval, an unfinished key rotation, or no response.
 */
import { z } from "zod";
import { assertBrokerVersion } from "../../../shared/core/broker/connection/minimum-version.ts";
import { compareVersions } from "../../../shared/core/broker/compare-versions.ts";
import { type ServerLimits, serverLimitProblems } from "../../../shared/profiles/size-limits.ts";
import { CotalError } from "../../../shared/core/contract/errors.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";

const Servers = z.looseObject({
  servers: z.array(
    z.looseObject({
      name: z.string(),
      version: z.string(),
      maxControlLine: z.number(),
      maxPayload: z.number(),
      /** The server's authentication timeout. */
      loginSeconds: z.number(),
      longAckSubjects: z.boolean().default(false),
      store: z.looseObject({ used: z.number(), most: z.number(), syncSeconds: z.number() }).optional(),
    }),
  ),
  gap: z.string().optional(),
  /** The next step of an unfinished rotation of the broker's keys. */
  rotation: z.enum(["restart", "finish"]).optional(),
});
type ServerStore = NonNullable<z.infer<typeof Servers>["servers"][number]["store"]>;

/** Evaluates the trust program's report, where `gap` says why some servers are missing. Throws if it is malformed. */
export function serverFindings(report: unknown): Finding[] {
  const { servers, gap, rotation } = Servers.parse(report);
  const findings = servers.flatMap(({ name, version, store, longAckSubjects, ...limits }) => [
    ...versionFindings(name, version),
    ...(longAckSubjects ? [ackFormatFinding(name)] : []),
    ...diskFindings(name, store),
    ...syncFindings(name, store),
    ...limitFindings(name, limits),
  ]);
  if (rotation !== undefined) findings.push(rotationFinding(rotation));
  return gap === undefined ? findings : [missingServerFinding(gap), ...findings];
}

/** Advice that is not a problem with the space, so it does not change the exit code. */
export type Note = Pick<Finding, "check" | "message" | "next"> & { readonly level: "note" };

const FIRST_FIXED_VERSION = "2.14.4";

export function versionNotes(version: string): Note[] {
  if (compareVersions(version, FIRST_FIXED_VERSION) >= 0) return [];
  return [
    {
      check: "broker version",
      level: "note",
      message: `nats-server ${version} is older than ${FIRST_FIXED_VERSION}, which has fixes for a crash before authentication, a signing-key race and failed bucket writes`,
      next: "upgrade the broker; for a local space, run cotal broker install and restart it",
    },
  ];
}

export const serverNotes = (report: unknown): Note[] =>
  Servers.parse(report).servers.flatMap(({ version }) => versionNotes(version));

const rotationFinding = (step: "restart" | "finish"): Finding => ({
  check: "broker keys",
  level: "warning",
  message: "a rotation of the broker's keys is unfinished, so the old keys still work",
  next: step === "finish" ? "run cotal keys finish --broker" : "restart the broker as docs/operate/rotate.md describes",
});

const ackFormatFinding = (name: string): Finding => ({
  check: "broker features",
  level: "warning",
  message: `server ${name} has js_ack_fc_v2 on, so clients other than the current SDK cannot acknowledge messages`,
  next: "set feature_flags { js_ack_fc_v2: false } in its configuration and restart it",
});

const missingServerFinding = (reason: string): Finding => ({
  check: "broker servers",
  level: "error",
  message: `not every server reported its limits: ${reason}`,
  next: "bring all servers in the cluster back online; if one is lost for good, follow docs/operate/replace-broker.md",
});

function limitFindings(name: string, limits: ServerLimits): Finding[] {
  return serverLimitProblems(limits).map(({ what, set }) => ({
    check: "broker limits",
    level: "error",
    message: `server ${name}: ${what}`,
    next: `set ${set} in that server's configuration and reload it`,
  }));
}

const DISK_WARNING_RATIO = 0.8;
const DISK_ERROR_RATIO = 0.95;

/** `store` is the server's JetStream storage and `most` its limit in bytes. When it is full, every space fails. */
function diskFindings(name: string, store: ServerStore | undefined): Finding[] {
  if (store === undefined || store.most <= 0 || store.used < store.most * DISK_WARNING_RATIO) return [];
  return [
    {
      check: "broker disk",
      level: store.used < store.most * DISK_ERROR_RATIO ? "warning" : "error",
      message: `server ${name} is using ${Math.floor((store.used / store.most) * 100)}% of its ${store.most} bytes of storage`,
      next: "add disk space and raise jetstream max_file_store, or keep less history with cotal limits set",
    },
  ];
}

/** The interval that COTAL_BROKER_SYNC offers. A longer one is nats-server's default, which nobody has chosen. */
const MAX_SYNC_SECONDS = 1;

function syncFindings(name: string, store: ServerStore | undefined): Finding[] {
  if (store === undefined || store.syncSeconds <= MAX_SYNC_SECONDS) return [];
  return [
    {
      check: "broker disk",
      level: "warning",
      message: `a power failure can lose messages that server ${name} acknowledged in the last ${store.syncSeconds} s`,
      next: 'set sync_interval: "always" in the jetstream block of its configuration and restart it',
    },
  ];
}

function versionFindings(name: string, version: string): Finding[] {
  try {
    assertBrokerVersion(version);
    return [];
  } catch (thrown) {
    if (!(thrown instanceof CotalError)) throw thrown;
    const { message, next } = thrown;
    return [
      { check: "broker version", level: "error", message: `server ${name}: ${message}`, next: next ?? "upgrade it" },
    ];
  }
}
