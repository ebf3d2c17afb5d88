/**
 * The JetStream API requests that the delivery service answers for clients on standard NATS libraries (§8, §9).
 *
 * The front account has no JetStream, so the broker would refuse them itself. A subject mapping redirects them, and the
 * broker checks publish permissions against the new subject. It compares every published subject with every mapping, so
 * there are few of them.
 */
import { jsApi } from "../../core/contract/broker-subjects.ts";
import { spaceNames } from "../../core/contract/names.ts";
import { spaceSubjects } from "../../core/contract/subjects.ts";

/** Each request's subject, after `$JS.API.` and up to the stream's name. */
export const API_VERBS = {
  "account-info": "INFO",
  "stream-info": "STREAM.INFO",
  "message-get": "STREAM.MSG.GET",
  "direct-get": "DIRECT.GET",
  "consumer-info": "CONSUMER.INFO",
  "consumer-create": "CONSUMER.CREATE",
  "consumer-delete": "CONSUMER.DELETE",
  "history-pull": "CONSUMER.MSG.NEXT",
} as const;
export type ApiVerb = keyof typeof API_VERBS;

export const API_QUEUE = "jetstream-api";

/** The most messages that one direct get returns, or one pull of history may ask for. */
export const MAX_API_BATCH = 1000;

/** The subjects that are redirected. Pulls from a client's durables are not: they go straight to the store. */
export function redirectedApi(space: string): string[] {
  const { "account-info": _info, "history-pull": _pull, ...perStream } = API_VERBS;
  return [
    jsApi.info,
    jsApi.next(spaceNames(space).chat, ">"),
    ...Object.values(perStream).map((verb) => `${jsApi.prefix}${verb}.>`),
  ];
}

/** The subject to which a `$JS.API` subject or pattern is redirected. */
export const redirected = (space: string, subject: string): string =>
  spaceSubjects(space).jsApi(subject.slice(jsApi.prefix.length));

/** Matches all redirected requests. */
export const apiRequests = (space: string): string => redirected(space, jsApi.all);

/** `rest` is the tokens after the stream's name, such as a consumer's name. */
export type ApiAddress = { readonly verb: ApiVerb; readonly stream: string; readonly rest: readonly string[] };

const VERBS = Object.keys(API_VERBS).filter((verb): verb is ApiVerb => verb in API_VERBS);

/** Returns a parser of redirected subjects, which returns `undefined` for any other subject. */
export function apiAddressParser(space: string): (subject: string) => ApiAddress | undefined {
  const { jsApi: subjectOf } = spaceSubjects(space);
  const prefixes = VERBS.map((verb) => ({ verb, prefix: `${subjectOf(API_VERBS[verb])}.` }));
  return (subject) => {
    const found = prefixes.find(({ prefix }) => `${subject}.`.startsWith(prefix));
    if (found === undefined) return undefined;
    const [stream = "", ...rest] = subject.slice(found.prefix.length).split(".");
    return { verb: found.verb, stream, rest };
  };
}
