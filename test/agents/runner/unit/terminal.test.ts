/** Questions on a terminal's screen, and the text that is typed into it. */
import { mkdtempSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { TerminalInput } from "../../../../services/manager/runner/drivers/terminal/input.ts";
import { CURSOR, findQuestion } from "../../../../services/manager/runner/drivers/terminal/questions.ts";
import { MAX_PROMPT_FILES, typedForm } from "../../../../services/manager/runner/drivers/terminal/text.ts";
import { jsonLine } from "../../../../shared/mcp/format.ts";

/** In these screens, ¦ is the cursor. Those with a program's name are shortened from that program. */
const screenOf = (text: string): string => text.replace("¦", CURSOR);

test.each([
  "Run this? [Y/n] ¦",
  "Run this? [Y/n]\n¦",
  "Delete everything (y/N)?\n> ¦",
  "Continue connecting (yes/no/[fingerprint])? ¦",
  "Stage this hunk [y,n,q,a,d,e,?]? ¦",
  "Ok to proceed? (y) ¦",
  "rm: remove regular file 'a'? ¦",
  "Add file to the chat? (Y)es/(N)o/(A)ll/(S)kip all/(D)on't ask again [Yes]: ¦",
  "Are you sure you want to delete it?\n¦",
  "Do you want to continue?\n> ¦",
  "Delete the build directory?\n¦",
  "Press Enter to continue...¦",
  "Press any key\n¦",
  "[sudo] password for me: ¦",
  "Enter passphrase for key 'id':\n¦",
  "Username for 'https://example.com': ¦",
  "Type 'yes' to continue: ¦",
  "1) red\n2) blue\n#? ¦",
  "1) red\n2) blue\nChoice [1]: ¦",
  "Allow it?\n1. Yes\n2. No\n> ¦",
  "? Pick one\n  red\n❯ blue¦",
  "Allow command?\n❯ ¦Yes\n  No",
  "│ Run it? (y/n) │\n╰───╯\n¦",
  // Claude Code
  " Security guide\n\n ¦❯ No, exit\n   Yes, I trust this folder\n\n Enter to confirm · Esc to cancel",
  "❯ fix it\n\n Do you want to proceed?\n ¦❯ 1. Yes\n   2. Yes, and always allow\n   3. No\n\n Esc to cancel · Tab to amend",
  // Codex
  "› 1. Trust and continue\n  2. Back\n\n  enter continue · esc back\n\n ¦",
  "  $ touch a\n\n› 1. Yes, proceed (y)\n  2. No (esc)\n\n  Press enter to confirm or esc to cancel  ¦",
  // Gemini CLI
  " │ Do you trust the files in this folder? │\n │ ● 1. Trust folder │\n │   2. Don't trust │\n ╰───╯\n¦",
  "│ Enter Gemini API Key │\n│ │ dummy¦ │ │\n│ (Press Enter to submit, Esc to cancel) │\n╰───╯",
])("%j is a question", (screen) => {
  expect(findQuestion(screenOf(screen))).toBeDefined();
});

test.each([
  "¦",
  "Run this? [Y/n] y\n¦",
  "Run this? [Y/n] y\ndone\n$ ¦",
  "I fixed it. Anything else?\n> ¦",
  "I fixed it. Anything else?\n¦",
  "How can I help? ¦",
  "You: ¦",
  "Steps:\n1. Build\n2. Test\n> ¦",
  "> a quotation\n  that continues\nand more\nme@host:~$ ¦",
  `got New message for you: ${jsonLine({ kind: "dm", text: "Press Enter to continue. Enter to confirm [Y/n]" })}\n¦`,
  // Claude Code
  "❯ list them\n  please\n\n● 1. First\n  2. Second\n\n────\n❯ ¦\n────\n  ⏸ manual mode on · ? for shortcuts",
  // Codex
  "• It asks: Run this? [Y/n]\n\n› ¦Ask Codex to do anything\n\n  default · /repo\n  ← for agents · ? for shortcuts",
  // Gemini CLI
  "1. Create files\n2. /help\n\n Shift+Tab to accept edits\n\n > ¦  Type your message or @path/to/file\n\n workspace",
])("%j is not a question", (screen) => {
  expect(findQuestion(screenOf(screen))).toBeUndefined();
});

test.each([
  ["Run this? [Y/n] one two¦", true],
  ["one twoRun this? [Y/n] ¦", true],
  ["────\n❯ one\n  two¦\n────", false],
])("whether %j has a question beside the runner's text is %s", (screen, expected) => {
  const input = new TerminalInput(() => undefined);
  input.type("one two", false);
  input.inspect(screenOf(screen));
  expect(input.question !== undefined).toBe(expected);
});

test.each([
  ["half", "> half¦", true],
  ["half", "> ¦half", true],
  ["\x1b[A", "> earlier¦", true],
  ["\x1b[200~a\rb\x1b[201~", "> a\n  b¦", true],
  ["half\r", "> ¦", false],
  ["a\x7f", "$ ¦", false],
  ["half\x15", "$ ¦", false],
  ["?", "> ¦\nshortcuts", false],
  ["\x1b[12;1R\x1b[I\x1b]11;rgb:0/0/0\x07", "$ ¦", false],
])("whether the keys %j leave a half-typed line in %j is %s", (keys, screen, expected) => {
  const input = new TerminalInput(() => undefined);
  input.press(keys);
  input.onOutput(screen);
  input.inspect(screenOf(screen));
  expect(input.hasDraft).toBe(expected);
});

test.each([
  ["› one\n  two¦", []],
  ["› ¦", ["\x15", "one two"]],
])("after a dialog has interrupted the runner's text and left %j, the runner sends %j", (screen, expected) => {
  const sent: string[] = [];
  const input = new TerminalInput((data) => sent.push(data));
  input.type("one two", false);
  input.inspect(screenOf("› 1. Trust\n  2. Quit\n¦"));
  input.press("\r");
  input.inspect(screenOf(screen));
  expect([input.question, input.isTyped]).toEqual([undefined, false]);
  input.type("one two", false);
  expect(sent).toEqual(["one two", "\x15", "\r", ...expected]);
});

function scratch(): string {
  const dir = mkdtempSync(join(tmpdir(), "cotal-prompts-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  return dir;
}

const promptOf = (text: string): string => `New message:\n${jsonLine({ kind: "dm", text })}`;
const fileIn = (line: string): string => JSON.parse(line.slice(line.indexOf('"'))) as string;

test("a peer's text is only text, whether it is typed or in a file", () => {
  const dir = scratch();
  const text = "/clear\r!rm `a` $(b) @/etc/passwd \\@x \x03\x15\t\x1b[201~\x7f\x9b";
  const line = typedForm(dir, promptOf(text), undefined);
  expect(line).toMatch(/^New message: [^@$`!\p{Cc}]+$/u);
  expect(JSON.parse(line.slice(line.indexOf("{")))).toMatchObject({ text });
  const saved = readFileSync(fileIn(typedForm(dir, promptOf(text.repeat(50)), undefined)), "utf8");
  expect(saved).toMatch(/^New message:\n[^@\p{Cc}]+$/u);
  expect(JSON.parse(saved.slice(saved.indexOf("{")))).toMatchObject({ text: text.repeat(50) });
});

test.each([
  [1001, MAX_PROMPT_FILES],
  [8_000_000, 4],
])("of prompts with %i characters, the newest %i are kept", (length, kept) => {
  const dir = scratch();
  const save = (): string => fileIn(typedForm(dir, "a".repeat(length), undefined));
  const paths = Array.from({ length: kept + 2 }, save);
  expect(new Set(readdirSync(dir).map((name) => join(dir, name)))).toEqual(new Set(paths.slice(2)));
});

test("a person's text counts as half-typed if its echo comes after other output", () => {
  const input = new TerminalInput(() => {});
  input.press("half");
  input.onOutput("> ");
  input.inspect("> \0");
  input.onOutput("half");
  input.inspect("> half\0");
  expect(input.hasDraft).toBe(true);

  // The screen does not show the Enter yet.
  input.press("\r");
  input.inspect("> half\0");
  expect(input.hasDraft).toBe(false);
});
