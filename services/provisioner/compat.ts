import { isCode } from "../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../shared/core/contract/errors.ts";

export const isRefusedByOlderAuthService = (thrown: unknown): boolean => isCode(thrown, ErrorCode.FailedPrecondition);
