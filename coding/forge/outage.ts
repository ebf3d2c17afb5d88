import { type CotalError, isUnreachable } from "../../shared/core/contract/errors.ts";

/** A certificate that is not trusted is `unavailable` too. Only the message of that error reaches a caller. */
const BAD_CERTIFICATE = /^cannot reach \S+ .*\bcertificate\b/i;

/** Whether a request to the forge may succeed later without a change of settings. */
export const mayForgeRecover = (error: CotalError): boolean =>
  isUnreachable(error) && !BAD_CERTIFICATE.test(error.message);

/** As curl, SSH, Git LFS and Node.js report it. */
const UNKNOWN_HOST = /could not resolve|no such host|\bgetaddrinfo (?:ENOTFOUND|EAI_AGAIN)\b/i;

export const isUnknownHost = (error: CotalError): boolean => isUnreachable(error) && UNKNOWN_HOST.test(error.message);
