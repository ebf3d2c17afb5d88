/** The vectors are those that Standard Webhooks and GitHub publish. */
import { expect, test } from "vitest";
import { checkSecret, generateSecret, isSigned, standardHeaders } from "../../../cli/webhooks/signatures.ts";

const SECRET = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
const BODY = '{"test": 2432232314}';
const AT = 1_614_265_330_000;
const HEADERS = {
  "webhook-id": "msg_p5jXN8AQM9LWM0D4loKWxJek",
  "webhook-timestamp": "1614265330",
  "webhook-signature": "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=",
};
const verify = (headers: object = {}, body = BODY, now = AT) =>
  isSigned("standard", SECRET, { ...HEADERS, ...headers }, Buffer.from(body), now);

test("a notification is signed as in Standard Webhooks", () => {
  expect(standardHeaders(SECRET, HEADERS["webhook-id"], BODY, AT)).toEqual(HEADERS);
});

test("a Standard Webhooks signature covers the id, the time and the exact body, for five minutes", () => {
  expect(verify()).toBe(true);
  expect(verify({ "webhook-signature": `v1,b2xk v1a,eA== ${HEADERS["webhook-signature"]}` })).toBe(true);
  expect([-301, -300, 300, 301].map((seconds) => verify({}, BODY, AT + seconds * 1000))).toEqual([
    false,
    true,
    true,
    false,
  ]);
  expect(verify({}, BODY.replace(" ", ""))).toBe(false);
  for (const name of Object.keys(HEADERS)) {
    for (const value of [undefined, "", "1614265331", "é"]) expect(verify({ [name]: value })).toBe(false);
  }
});

test("GitHub's signature covers the exact body", () => {
  const signature = "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17";
  const check = (body: string, given?: string) =>
    isSigned("github", "It's a Secret to Everybody", { "x-hub-signature-256": given }, Buffer.from(body), 0);
  expect(check("Hello, World!", signature)).toBe(true);
  expect([check("Hello, World!\n", signature), check("Hello, World!"), check("Hello, World!", "sha256=")]).toEqual([
    false,
    false,
    false,
  ]);
});

test("a short or malformed secret is refused without being quoted", () => {
  for (const scheme of ["github", "standard"] as const) {
    expect(checkSecret(generateSecret(), scheme)).toMatch(/^whsec_/);
    for (const secret of ["", "hunter2", "whsec_aGk="])
      expect(() => checkSecret(secret, scheme)).toThrow(/^the secret must be [^"]*$/);
  }
  expect(() => checkSecret("a long text that is not base64", "standard")).toThrow("base64");
});
