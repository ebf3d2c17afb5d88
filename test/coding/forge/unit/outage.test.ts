import { expect, test } from "vitest";
import { GitError } from "../../../../coding/manager/processes/git.ts";
import { isOutage, withOutageCode } from "../../../../coding/manager/waits/outage.ts";
import { ForgeError } from "../../../../coding/forge/http.ts";
import { isUnknownHost } from "../../../../coding/forge/outage.ts";

const ofGit = (output: string): Error => new GitError("git fetch failed", output);
const ofCurl = (cause: string): Error => ofGit(`fatal: unable to access 'https://forge.test/a/timeout.git/': ${cause}`);

test.each([
  ofCurl("Failed to connect to forge.test port 443 after 0 ms: Couldn't connect to server"),
  ofCurl("Could not resolve host: forge.test"),
  ofCurl("The requested URL returned error: 502"),
  ofCurl("Operation too slow. Less than 1 bytes/sec transferred the last 120 seconds"),
  ofGit("error: RPC failed; HTTP 503 curl 22\nfatal: the remote end hung up unexpectedly"),
  ofGit("ssh: connect to host forge.test port 22: Connection refused\nfatal: Could not read from remote repository."),
  new ForgeError(503, "the forge answered GET /user with 503"),
])("waiting can help after $message", (error) => {
  expect(isOutage(error)).toBe(true);
  expect(withOutageCode(error)).toMatchObject({ code: "unavailable" });
});

test.each([
  ofCurl("The requested URL returned error: 403"),
  ofCurl("server certificate verification failed. CAfile: none CRLfile: none"),
  ofGit("error: RPC failed; HTTP 413 curl 22\nfatal: the remote end hung up unexpectedly"),
  ofGit("remote: the hook timed out\n ! [remote rejected] main -> main (pre-receive hook declined)"),
  ofGit("git@forge.test: Permission denied (publickey)."),
  new ForgeError(0, "cannot reach https://forge.test: self-signed certificate"),
])("waiting cannot help after $message", (error) => {
  expect(isOutage(error)).toBe(false);
  expect(withOutageCode(error)).toBe(error);
});

test("a name that does not resolve is told from other outages", () => {
  const errors = [
    ofCurl("Could not resolve host: forge.test"),
    new ForgeError(0, "cannot reach https://forge.test: getaddrinfo ENOTFOUND forge.test"),
    ofCurl("The requested URL returned error: 502"),
  ];
  expect(errors.map(withOutageCode).map(isUnknownHost)).toEqual([true, true, false]);
});
