/** Writes checkpoints, their timers and endpoints' own records, and no other record or fact. */
import { type Expected, type Who, pub, sub } from "./kit.ts";

export function stateWriter({ space: s, connId, uid, elsewhere }: Who): Expected[] {
  const records = (...keys: string[]) => pub(...keys.map((key) => `$KV.cotal_records_${s}.${key}`));
  const consumer = (stream: string, name: string, stage: string) =>
    pub(
      `$JS.API.CONSUMER.CREATE.${stream}.${name}.cotal.${s}.ept.*.*.*.*.${stage}`,
      `$JS.API.CONSUMER.INFO.${stream}.${name}`,
      `$JS.API.CONSUMER.MSG.NEXT.${stream}.${name}`,
      `$JS.ACK.${stream}.${name}.>`,
      `$JS.API.STREAM.MSG.DELETE.${stream}`,
    );
  const read = ["KV_cotal_records", "KV_cotal_acl", "EPF", "EPT", "EPT_REQ"];
  return [
    {
      account: "store",
      must: [
        ...sub(`_INBOX_${connId}.>`, `cotal.${s}.epf.*.cp.>`),
        ...pub(...read.map((stream) => `$JS.API.STREAM.MSG.GET.${stream}_${s}`)),
        ...pub(`$JS.API.DIRECT.GET.KV_cotal_records_${s}`, `cotal.${s}.epf.*.cp.>`, `cotal.${s}.ept.*.*.*.*.armed`),
        ...records(
          "cp.*.*.spec",
          "cp.*.*.status",
          "answer.*.*.*",
          "signer.*.spec",
          "signer.*.status",
          "trait.*.*",
          "services.*",
          "servicepolicy.*",
          "servicegrants.*.*",
          "svcop.*",
          "svcint.*",
          "limits.*",
          "statelog.*.*.*",
          "*.record.*.*.spec",
          "*.record.*.*.status",
        ),
        ...pub(`cotal.${s}.epe.*.*.*.cp.*.>`, `$JS.API.STREAM.INFO.KV_cotal_records_${s}`),
        ...consumer(`EPT_REQ_${s}`, `timerw_${s}`, "schedule"),
        ...consumer(`EPT_${s}`, `timerf_${s}`, "fire"),
      ],
      deny: [],
      mustNot: [
        ...sub(">", `cotal.${s}.epf.>`, "$KV.>"),
        ...records("uid.x", "lifecycle.a.b", "govern.x", "svc.x.y.spec", "svc.x.y.status", "resultlog.x.y.z"),
        ...pub(`cotal.${s}.ept.x.${uid}.1.t.fire`, `cotal.${s}.epf.x.quar.1`, `cotal.${elsewhere}.epf.x.cp.t`),
        ...pub(`$KV.cotal_acl_${s}.x`, `$JS.API.STREAM.MSG.GET.DM_${s}`, `$JS.API.STREAM.MSG.DELETE.EPF_${s}`),
      ],
    },
  ];
}
