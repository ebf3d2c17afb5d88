/** Replaces the modules for credential files, TCP addresses and the socket of a runner, none of which a web page has. */
import { ErrorCode, notExecuted } from "../../../core/contract/errors.ts";

function unreachable(): never {
  throw notExecuted(ErrorCode.Internal, "a web page has no files or TCP sockets");
}

export {
  unreachable as agentSecret,
  unreachable as httpPortError,
  unreachable as linkToRunner,
  unreachable as parseCreds,
  unreachable as readCredsFile,
  unreachable as subscribeSubjects,
};
