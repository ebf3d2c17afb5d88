/** Checks the services of a Compose deployment that are not on the broker. The proxy probes them. */
import { existsSync, readFileSync } from "node:fs";
import { z } from "zod";
import { Status } from "../../../launcher/container/status.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { fetchBounded } from "../../../shared/core/fetch.ts";
import { composeFile, containerAdvice } from "../../../shared/core/keys/deployment.ts";
import type { Target } from "../../core/connection/target.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";

const STATUS_MS = 10_000;
const MAX_STATUS_BYTES = 2 ** 24;
const WARNING_RATIO = 0.8;
const ERROR_RATIO = 0.95;
const CERTIFICATE_WARNING_MS = 14 * 86_400_000;

const ComposeFile = z.object({ status: z.string().optional() });

/** Returns the address of the proxy's report, if it is known. */
function statusUrl(state: string): string | undefined {
  const file = composeFile(state);
  if (!existsSync(file)) return process.env["COTAL_STATUS_URL"];
  return ComposeFile.parse(JSON.parse(readFileSync(file, "utf8"))).status;
}

export async function readComposeStatus(target: Target): Promise<Status> {
  const url = statusUrl(target.state);
  const unchecked = "so the console, the renewer and the monitoring services were not checked";
  if (url === undefined) {
    const next = "start the proxy and run deploy/desk again, or use docker compose run --rm --no-deps cli doctor";
    throw notExecuted(ErrorCode.Unavailable, `the proxy's address is not known, ${unchecked}`, next);
  }
  const status = await fetchBounded(new URL(url), { signal: AbortSignal.timeout(STATUS_MS) }, MAX_STATUS_BYTES)
    .then(async (response) => Status.parse(await response.json()))
    .catch(() => undefined);
  if (status !== undefined) return status;
  throw notExecuted(
    ErrorCode.Unavailable,
    `proxy does not answer, ${unchecked}`,
    containerAdvice("proxy", target.state),
  );
}

export function statusFindings(
  { state }: Pick<Target, "state">,
  { services, brokers, backup, a2aCertificateEnd }: Status,
): Finding[] {
  const findings = services.flatMap(({ service, problem }): Finding[] => {
    const next = containerAdvice(service, state) ?? "read its log";
    return problem === undefined ? [] : [{ check: service, level: "error", message: `${service} ${problem}`, next }];
  });
  const advice = {
    disk: "free or add disk space, raise COTAL_BROKER_DISK, or keep less history with cotal limits set",
    memory: "raise COTAL_BROKER_MEMORY and COTAL_BROKER_GOMEMLIMIT",
  };
  for (const broker of brokers) {
    findings.push(...certificateFindings("broker", `server ${broker.server}`, broker.certificateEnd));
    for (const kind of ["disk", "memory"] as const) {
      const ratio = broker[kind] ?? 0;
      if (ratio < WARNING_RATIO) continue;
      const message = `server ${broker.server} is using ${Math.floor(ratio * 100)}% of its ${kind}`;
      const level = ratio < ERROR_RATIO ? "warning" : "error";
      findings.push({ check: `broker ${kind}`, level, message, next: advice[kind] });
    }
  }
  return [...findings, ...certificateFindings("a2a", "the A2A port", a2aCertificateEnd), ...backupFindings(backup)];
}

function backupFindings(backup: Status["backup"]): Finding[] {
  if (backup === undefined || backup.due * 1000 > Date.now()) return [];
  const message =
    backup.newest === 0
      ? "backups are expected, but none has been taken"
      : `the newest backup, of ${new Date(backup.newest * 1000).toISOString()}, is too old`;
  const next = "run deploy/backup, and check .cotal/backup.log, crontab -l and COTAL_BACKUP_MAX_AGE_HOURS in .env";
  return [{ check: "backup", level: "warning", message, next }];
}

const RENEWAL = {
  broker: "replace deploy/tls/broker.pem and broker.key, and run docker compose restart broker",
  a2a: "replace deploy/tls/fullchain.pem and privkey.pem",
};

function certificateFindings(kind: keyof typeof RENEWAL, holder: string, certificateEnd = Infinity): Finding[] {
  const endsAt = certificateEnd * 1000;
  if (endsAt - Date.now() > CERTIFICATE_WARNING_MS) return [];
  const message = `the certificate of ${holder} is valid until ${new Date(endsAt).toISOString()}`;
  return [
    { check: `${kind} certificate`, level: endsAt > Date.now() ? "warning" : "error", message, next: RENEWAL[kind] },
  ];
}
