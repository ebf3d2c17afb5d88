/** What the identity commands do for daemons of earlier releases. */
import { isCode } from "../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../shared/core/contract/errors.ts";

/** An auth service up to 0.8.0 refuses `onlyActive`. Tested in test/identity/unit/list-actors.test.ts. */
export const listsOnlyAllActors = (thrown: unknown): boolean => isCode(thrown, ErrorCode.ContractMismatch);
