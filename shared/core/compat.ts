/** What all features do for the credentials and consumers of earlier releases. */
import { isCode } from "./broker/errors.ts";
import { ErrorCode } from "./contract/errors.ts";

/**
 * A credential has the permissions of the release that minted it, so it lacks those of every later feature. Use this
 * only for a request that today's credential may make.
 */
export const isDeniedToOlderCredential = (thrown: unknown): boolean => isCode(thrown, ErrorCode.PermissionDenied);

/** A daemon of an earlier release does not have the command, or that release's credential may not call it. */
export const isUnknownCommand = (thrown: unknown): boolean =>
  isDeniedToOlderCredential(thrown) || isCode(thrown, ErrorCode.Unimplemented);

/**
 * Releases up to 0.2.0 allowed one message per pull. The SDK needs no more, and a starting provisioner raises the limit.
 * Tested in test/identity/mint.slow.test.ts.
 */
export const isOldBatchLimit = ({ field, found }: { readonly field: string; readonly found: unknown }): boolean =>
  field === "max_batch" && found === 1;
