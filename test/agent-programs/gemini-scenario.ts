/** Runs in the sandbox: starts a space, sends Gemini a direct message, runs Gemini once, and prints the outcome. */
import { mkdirSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { enterSandbox } from "./sandbox.ts";
import { startScriptedModel } from "./scripted-model.ts";

const cotal = await enterSandbox();

function writeSettings(directory: string, settings: string): void {
  mkdirSync(join(directory, ".gemini"), { recursive: true });
  writeFileSync(join(directory, ".gemini", "settings.json"), settings);
}

const project = join(homedir(), "workspace");
writeSettings(project, await cotal("mcp", "config", "gemini"));
writeSettings(
  homedir(),
  JSON.stringify({
    security: { auth: { selectedType: "gemini-api-key" } },
    privacy: { usageStatisticsEnabled: false },
    telemetry: { enabled: false },
    general: { enableAutoUpdate: false, enableAutoUpdateNotification: false },
  }),
);

const model = await startScriptedModel();
try {
  await cotal("up", "--detach");
  // The first sign-in creates the inbox.
  await cotal("whoami", "--as", "gemini");
  const sent: unknown = JSON.parse(await cotal("dm", "gemini", "are you there?", "--json"));
  const gemini = await execa(
    process.execPath,
    [
      join(import.meta.dirname, "node_modules/.bin/gemini"),
      "--model",
      "gemini-2.5-flash",
      "--yolo",
      "--prompt",
      "Answer your messages.",
    ],
    {
      cwd: project,
      stdin: "ignore",
      stderr: "inherit",
      timeout: 90_000,
      env: {
        GEMINI_API_KEY: "unused",
        GOOGLE_GEMINI_BASE_URL: model.url,
        GEMINI_CLI_TRUST_WORKSPACE: "true",
        GEMINI_CLI_NO_RELAUNCH: "true",
      },
    },
  );
  if (!gemini.stdout.includes("Answered.")) throw new Error(`Gemini did not answer: ${gemini.stdout}`);
  const reply: unknown = JSON.parse(await cotal("tail", "--dm", "--count", "1", "--timeout", "20", "--json"));
  console.log(JSON.stringify({ sent, reply }));
} finally {
  await model.close();
  await cotal("down");
}
