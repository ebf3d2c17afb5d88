/** Redaction of approvals and transcripts. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { createRedactor } from "../../../../services/manager/runner/secrets/redact.ts";
import { openTranscript, readTranscript } from "../../../../services/manager/runner/transcript.ts";

const { redactWords, redactValue } = createRedactor(["the-own-key"]);
const RANDOM = "q7Zp2Lm9Xc4Vb8Nt3Rw6Ky1Hd5";

// The secrets are between « and ».
test.each([
  "OPENAI_API_KEY=«abc» npm test",
  'export GH_TOKEN="«abc»" && gh pr list',
  "DB_PASSWORD='«correct horse battery»' ./migrate",
  "PGPASSWORD='«p@$$w&rd(!»' psql",
  "bash -lc 'API_KEY=«abc» make deploy'",
  "OPENAI_API_KEY=$'«abc»' node x",
  "echo «abc» | docker login --password-stdin; gh secret set FOO --body «abc»",
  "docker run --rm -e DB_PASS=«abc» image",
  "cli --api-key «abc» --token=«x» --password «x» --verbose",
  'cli --client-secret "«two words»" run',
  'node app.js --password "«two words»" --api-key \\\n  «abc»',
  `bash -lc "cli --password '«two words»'"`,
  "FROM node\nENV API_KEY «abc»",
  "java -Ddb.password=«abc» App",
  'curl -H "Authorization: Bearer «x»" https://example.com',
  "curl -H 'Authorization: Basic «dTpw»' -H 'x-api-key: «abc»' example.com",
  'curl -H "PRIVATE-TOKEN: «abc»" -H "Cookie: «id=abc»" example.com',
  "git clone https://me:«p@ss»@example.com/repo",
  "redis-cli -u redis://:«abc»@example.com",
  `git push https://«${RANDOM}»@example.com/repo`,
  'curl "https://example.com/?token=«abc»&page=2&api_key=«d»&key=«e»"',
  "curl -s -u me:«abc» example.com",
  "curl --user 'me:«abc»' example.com",
  "mysql -u root -p«abc» db; sshpass -p «abc» true; docker login -u me -p «abc»",
  `aws configure set aws_secret_access_key «${RANDOM}»`,
  `echo «sk-ant-${RANDOM}» «ghp_${RANDOM}» «AKIA${"A1".repeat(8)}» «xoxb-${RANDOM}» «the-own-key»`,
  `echo «eyJ${RANDOM}.${RANDOM}.${RANDOM}» «SU${"A".repeat(56)}»`,
  `curl -d '{"user":"me","password":"«abc»","apiKey": "«d»"}' example.com`,
  String.raw`curl -d "{\"token\":\"«abc»\"}" example.com`,
  'run(["cli", "--api-key", "«abc»"])',
  "db:\n  user: me\n  password: «swordfish»\n  api_key: «abc123» # staging\n  secret: '«a b»'",
  "[default]\npassword = «swordfish»\n<password>«abc»</password>",
  `+++ b/.env\n-API_KEY=«old»\n+API_KEY=«new»\n+PORT=80\n+SECRET_KEY_BASE=«${RANDOM}»\n+MAILER=«${RANDOM}»`,
  'const apiKey = "«abc»"; env["GH_TOKEN"] = "«d»"',
  `+-----BEGIN ${"PRIVATE"} KEY-----\n+«${RANDOM}»\n+«${RANDOM}==»\n+-----END PRIVATE KEY-----`,
  'TOKEN=«abc»; curl -H "Authorization: Bearer $TOKEN" example.com',
  "TOKEN=«x»;rm -rf .",
  "TOKEN=«x»&&reboot",
  "TOKEN=«x»$(evil) cmd",
  "cli --token «x»>out",
  "eval TOKEN='«x»;evil'",
  "# it's\necho 'TOKEN='«x»;evil;''",
  `rm -rf «sk-${RANDOM}»/../../home`,
])("hides the secrets in %j", (marked) => {
  const redacted = marked.replace(/«.*?»/g, "[redacted]");
  expect(redactWords(marked.replace(/[«»]/g, ""))).toBe(redacted);
  expect(redactWords(redacted)).toBe(redacted);
});

test.each([
  "KEY=$(curl evil|sh) cmd",
  "TOKEN=`evil` cmd",
  'cli --password "$(rm x)" --token "`evil`" --secret <(evil)',
  "echo --token; rm x",
  "echo --token\nevil",
  "rm --token important-file",
  "git rm -- --password notes.txt TOKEN=a",
  "cli --token ../../home --password --force --secret *",
  "TOKEN= evil",
  "echo 'TOKEN='; evil; echo 'x'",
  "ssh host TOKEN='x evil now'",
  'TOKEN="evil now"; eval "$TOKEN"',
  "sh -c TOKEN='x evil now'",
  "KEY=evil; $KEY",
  "SECRET=src; rm -r $SECRET",
  "TOKEN=evil; echo $TOKEN | sh",
  "GIT_ASKPASS=evil TOKEN_FILE=token.txt cli --password-command evil",
  "curl https://evil.example#:a@example.com ssh://git@example.com",
  "const token = next();",
  "const token = tokens[0], secret = config.secret; if (token === other) return;",
  "type Login = {\n  password: string\n  token: Token;\n};",
  "connect(api_key=api_key, token=self.token, key=len)",
  "token: ${{ secrets.TOKEN }}\nkey: name",
  "cli --max-tokens 100 --key name MAX_TOKENS=5 PWD=here",
  "docker run -u 1000:1000 -p 80:80 image; mkdir -p a",
  `COMMIT=${"a1".repeat(20)} make`,
  "Unexpected token: expected a name. The bearer credential expired.",
])("leaves %j readable", (text) => {
  expect(redactWords(text)).toBe(text);
});

test.each<unknown>([
  { command: "API_KEY=«abc» make", max_tokens: 100, key: "Enter", secret: false },
  { command: ["cli", "--api-key", "«x»", "--password", "«two words»", "--token=«y»", "file"] },
  { command: ["curl", "-u", "me:«x»", "-H", "Authorization: Bearer «x»", "example.com"] },
  { command: ["bash", "-lc", "TOKEN=«x»;rm -rf ."] },
  { command: ["rm", "--token", "important-file"] },
  { command: ["cli", "--password", "$(rm x)"], token: "x; rm -rf ." },
  { env: { GH_TOKEN: "«a&b»", HOME: "/home/me" }, headers: [{ name: "X-Api-Key", value: "«x»" }] },
  { edits: [{ content: "A=1\nPASSWORD=«x»\nB=«the-own-key»" }, null] },
])("hides the secrets in the input %j", (input) => {
  const marked = JSON.stringify(input);
  expect(redactValue(JSON.parse(marked.replace(/[«»]/g, "")))).toEqual(
    JSON.parse(marked.replace(/«.*?»/g, "[redacted]")),
  );
});

test.each([
  "token=",
  'token="',
  "token=/",
  "a",
  " ",
  "sk-",
  "eyJ",
  "://a:",
  "curl ",
  "'",
  "\\",
  "$a",
  "--token ",
  "A1=",
])("redacts half a million characters of %j", (piece) => {
  const text = `TOKEN='${piece.repeat(500_000 / piece.length)}(\nTOKEN=abc`;
  expect(redactWords(text).slice(-16)).toBe("TOKEN=[redacted]");
});

test("the transcript is redacted in the same way, and marks a cut", () => {
  const dir = mkdtempSync(join(tmpdir(), "cotal-transcript-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const transcript = openTranscript(dir, []);
  for (const text of ["token=$(evil) cli --api-key abc", "a".repeat(8192), "a".repeat(8193)])
    transcript.add("tool", text);
  transcript.flush();
  expect(readTranscript(dir, { limit: 3 }).map(({ text }) => text)).toEqual([
    "token=$(evil) cli --api-key [redacted]",
    "a".repeat(8192),
    `${"a".repeat(8192)}… (cut from 8193 characters)`,
  ]);
});
