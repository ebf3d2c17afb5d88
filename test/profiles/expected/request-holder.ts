/** Receives only the operator's requests, only in the daemons' queue groups, and can send nothing. */
import { type Expected, type Line, type Person, type Who, caller, dot, pub, sub } from "./kit.ts";

export function requestHolder({ space, connId, sibling }: Who, operator: Person): Expected[] {
  const endpoints = ["auth", "delivery", "provisioner", "manager", "workflow", "serving", "a2a"];
  const requests = (endpoint: string, from = operator) => `cotal.${space}.ep.one.${endpoint}.*.${caller(from)}.*`;
  const inQueue = (subject: string, queue: string): Line => ({ op: "sub", subject, queue });
  return [
    {
      account: "front",
      must: [
        ...sub(`_INBOX_${connId}.>`),
        ...endpoints.map((endpoint) => inQueue(requests(endpoint), endpoint)),
        ...["manager", "delivery"].map((name) =>
          inQueue(`cotal.${space}.live.${name}.${dot(operator)}`, `live.${name}`),
        ),
      ],
      deny: endpoints.map((endpoint) => `${requests(endpoint)}.>`),
      mustNot: [
        ...sub(">", `cotal.${space}.>`, "_INBOX.>", requests("auth")),
        ...endpoints.map((endpoint) => inQueue(requests(endpoint, sibling), endpoint)),
        ...pub(`cotal.${space}.>`, `cotal.${space}.ep.one.provisioner.mint.${caller(operator)}.*`),
      ],
    },
  ];
}
