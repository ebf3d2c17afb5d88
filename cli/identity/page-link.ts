/** Implements `--page` of `cotal actor secret`. */
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { formatPageLink } from "../../shared/identity/contract/page-link.ts";
import { WEBSOCKET_VARIABLE, WEB_ORIGINS_VARIABLE } from "../../shared/identity/contract/web-origins.ts";
import type { SecretFile } from "../../shared/local/sign-in/secret-file.ts";
import { isOwnSpace } from "../../shared/local/sign-in/sign-in.ts";
import { readWebPageSettings } from "../../shared/local/web-pages.ts";
import { deploymentOf } from "../../shared/core/keys/deployment.ts";
import type { Target } from "../core/connection/target.ts";
import { UsageError } from "../core/exit.ts";

/** Throws unless the page could connect. Returns the function that puts a secret in its link. */
export function preparePageLink(target: Target, address: string): (secret: SecretFile) => string {
  if (!/^https?:\/\//i.test(address) || !URL.canParse(address))
    throw new UsageError("--page must be a URL", { next: "use one such as http://localhost:5173" });
  if (!isOwnSpace(target) || deploymentOf(target.state) !== "local") {
    const next = "sign the page in at your identity provider, as docs/operate/websocket.md describes";
    throw notExecuted(ErrorCode.FailedPrecondition, "--page needs a space with sign-in that cotal up runs here", next);
  }
  const page = new URL(address);
  const { origins, brokerPort: broker, exchangePort: exchange } = readWebPageSettings(target.state);
  if (!origins.includes(page.origin) || broker === undefined || exchange === undefined) {
    const listed = [...new Set([...origins, page.origin])].join(",");
    const next = `run cotal down, then: ${WEBSOCKET_VARIABLE}=${broker ?? 8080} ${WEB_ORIGINS_VARIABLE}=${listed} cotal up --detach`;
    throw notExecuted(ErrorCode.FailedPrecondition, `this space does not accept pages from ${page.origin}`, next);
  }
  return (secret) => formatPageLink(page, { broker, exchange, ...secret });
}
