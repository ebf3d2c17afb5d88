/** Gets a stream's per-subject message counts from the broker, without reading messages. */
import type { NatsConnection } from "@nats-io/transport-node";
import { jsApi } from "../../contract/broker-subjects.ts";
import { apiRequest, numberIn, objectIn } from "../api.ts";
import { leaderAnswer } from "../leader-answer.ts";

export type SubjectCounts = {
  /** Most messages first. */
  readonly bySubject: readonly (readonly [subject: string, messages: number])[];
  /** False if the list was truncated at the broker's limit of 100,000 subjects per response. */
  readonly isComplete: boolean;
};

/** `offset` is the number of subjects that earlier responses listed. */
export async function subjectCounts(
  nc: NatsConnection,
  stream: string,
  filter: string,
  offset = 0,
): Promise<SubjectCounts> {
  const body = { subjects_filter: filter, offset };
  const ask = () => apiRequest(nc, jsApi.streamInfo(stream), `count messages in ${stream}`, body);
  const response = await leaderAnswer(nc, stream, ask);
  const { subjects } = objectIn(response, "state");
  const bySubject = Object.entries((subjects ?? {}) as Record<string, number>).toSorted(([, a], [, b]) => b - a);
  const total = response["total"] === undefined ? bySubject.length : numberIn(response, "total");
  return { bySubject, isComplete: total <= offset + bySubject.length };
}
