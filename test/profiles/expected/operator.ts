/** Mints, deprovisions, configures, purges and checks a space, but reads no messages. */
import {
  type Expected,
  NONCE,
  type Who,
  callerDeny,
  callerMust,
  calls,
  callsOf,
  caller,
  dot,
  pub,
  sub,
  untrustedMustNot,
} from "./kit.ts";
import { publishesNothing } from "./observer.ts";
import { SERVING_COMMANDS } from "./serving.ts";

export function operator(who: Who): Expected[] {
  const { space: s } = who;
  return [
    {
      account: "front",
      must: [
        ...callerMust(who),
        ...pub("$SYS.REQ.SERVER.PING.STATSZ", `_STORE.${s}.stream.names`),
        ...calls(who, "space", "mint", "deprovision", "deprovision-complete"),
        ...calls(
          who,
          "channel-set",
          "limits-show",
          "limits-set",
          "limits-preview",
          "work-limits",
          "inbox-replicas",
          "groups-set",
          "check",
          "channel-purge",
          "history-purge",
        ),
        ...callsOf("serving", who, ...SERVING_COMMANDS),
        ...calls(
          who,
          "endpoint-assign",
          "exact-mint",
          "anchors",
          "anchor-add",
          "anchor-revoke",
          "traits",
          "trait-add",
          "service",
          "service-pass-on",
          "trait-check",
        ),
        ...calls(who, "pools"),
        ...callsOf("manager", who, "status", "remote-list", "remote-remove", "move-tasks"),
        ...callsOf("auth", who, "platform-assign", "platform-register", "environment-admit", "authority-revoke"),
        ...callsOf("auth", who, "exact-issue"),
        ...callsOf("workflow", who, "run-outline"),
        ...callsOf("workflow", who, "run-list", "run-cancel", "run-resume", "run-prune", "schedule-list"),
        ...callsOf("delivery", who, "channels", "roster", "artifacts", "endpoints"),
        ...pub(`cotal.${s}.ep.one.*.describe.${caller(who)}.*`),
        ...callsOf("auth", who, "actor-grant", "actor-narrow", "actor-revoke", "actor-list"),
        ...callsOf(
          "auth",
          who,
          "retire-lifecycle",
          "takeover-lifecycle",
          "operation-list",
          "session-close",
          "handle-revoke",
        ),
        ...callsOf("delivery", who, "pending", "groups-show", "file-usage", "requests-waiting"),
        ...callsOf("delivery", who, "role-limits-set", "role-limits", "role-text-set"),
        ...callsOf("delivery", who, "publication-set", "publication-remove", "publication-changes", "publication-key"),
        ...callsOf("delivery", who, "publication-secret"),
        ...callsOf("delivery", who, "request-list", "request-show", "request-status", "request-of-task"),
        ...callsOf("delivery", who, "request-cancel", "request-retry"),
        ...calls(who, "approval-erase", "store-compact"),
        ...callsOf("delivery", who, "request-erase"),
        ...callsOf("workflow", who, "run-erase"),
        ...callsOf("manager", who, "agent-erase", "compare-variables"),
        ...callsOf("a2a", who, "status"),
        ...sub(`cotal.${s}.live.manager.${dot(who)}.>`, `cotal.${s}.live.delivery.${dot(who)}.>`),
        ...pub(`cotal.${s}.live.manager.${dot(who)}`, `cotal.${s}.live.delivery.${dot(who)}`),
      ],
      deny: callerDeny(who),
      mustNot: [
        ...untrustedMustNot(who),
        ...publishesNothing(who, { describes: true, probes: true }),
        ...pub(`cotal.${s}.ep.all.provisioner.describe.${caller(who)}.${NONCE}`),
        ...pub(
          ...["auth.serving", "auth.daemon-enter", "delivery.evict-principals", "delivery.principal-liveness"].map(
            (at) => `cotal.${s}.ep.one.${at}.${caller(who)}.${NONCE}`,
          ),
        ),
        ...sub(`cotal.${s}.live.delivery.*.*`, `cotal.${s}.live.manager.*.*`),
        ...pub(`cotal.${s}.live.delivery.${dot(who)}.reply.${NONCE}`),
        ...pub(
          `cotal.${s}.ep.one.delivery.anycast-cancel.${caller(who)}.${NONCE}`,
          `cotal.${s}.ep.one.delivery.proof.${caller(who)}.${NONCE}`,
        ),
        ...sub(`cotal.${s}.chat.>`, `cotal.${s}.inst.>`, `cotal.${s}.svc.>`, `$KV.cotal_presence_${s}.>`),
        ...["register", "caller-view", "daemon-enter", "channels"].flatMap((command) =>
          pub(`cotal.${s}.ep.one.provisioner.${command}.${caller(who)}.${NONCE}`),
        ),
        ...["history", "dm-history", "frontier", "records"].flatMap((command) =>
          pub(`cotal.${s}.ep.one.delivery.${command}.${caller(who)}.${NONCE}`),
        ),
      ],
    },
  ];
}
