/**
 * Submits a `spawn` that was sent to one manager instance, which is how the `manager-caller` view launches agents (§9).
 * The view may not submit directly, because a submission's subject names no instance.
 *
 * Invariant: the caller and the instance come from the subject, which the broker has checked.
 */
import { parseStrictJson } from "../../../shared/actions/contract/strict-json.ts";
import { ErrorCode, badRequest, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { encodeJson, isObject } from "../../../shared/core/contract/json.ts";
import { ENVELOPE_VERSION, type EndpointReply, errorReply } from "../../../shared/endpoints/contract/wire/envelope.ts";
import type { EndpointRequestSubject } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { dataSubject } from "../../../shared/endpoints/contract/wire/data-subjects.ts";
import { readRequest } from "../../../shared/endpoints/contract/wire/read-envelope.ts";
import type { Journal } from "../goal-store/context.ts";
import { FALLBACK_CEILING, validate } from "./validate.ts";

type InstanceSubject = EndpointRequestSubject & { readonly instanceId: string };

/** The reply says only that the submission is stored. Its decision and result follow as facts. */
export async function answerPinnedSpawn(
  journal: Journal,
  subject: InstanceSubject,
  bytes: Uint8Array,
  limit: (owner: string, run: () => Promise<number>) => Promise<number>,
): Promise<EndpointReply> {
  const parsed = readRequest(bytes);
  if (!parsed.ok) return errorReply(parsed.id, parsed.error);
  const { id } = parsed.request;
  try {
    const sourceSeq = await limit(subject.owner, () => submit(journal, subject, bytes));
    return { v: ENVELOPE_VERSION, id, ok: true, data: { sourceSeq } };
  } catch (thrown) {
    return errorReply(id, toCotalError(thrown));
  }
}

async function submit(journal: Journal, address: InstanceSubject, bytes: Uint8Array): Promise<number> {
  const { endpoint, command, instanceId, owner, actor, uid } = address;
  const body = parseStrictJson(bytes, FALLBACK_CEILING);
  if (!isObject(body) || !isObject(body["args"])) throw badRequest("args is not an object");
  if ((body["args"]["on"] ?? instanceId) !== instanceId) {
    throw notExecuted(
      ErrorCode.PermissionDenied,
      `this request can spawn only on the manager ${instanceId}`,
      "omit on",
    );
  }
  const subject = dataSubject(journal.space, { category: "epj", endpoint, command, owner, actor, uid });
  const data = encodeJson({ ...body, replyExpected: false, args: { ...body["args"], on: instanceId } });
  // The view cannot read a quarantine fact, so report such errors in the reply.
  const checked = validate({ subject, data, headerNames: [], seq: 0 }, await journal.contracts.refresh(endpoint));
  if (checked.kind !== "valid") throw checked.error;
  return (await journal.writer.append(journal.names.epj, subject, data)).seq;
}
