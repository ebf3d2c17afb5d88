/** Gives a local daemon a port that stays the same between starts, and that another program cannot block. */
import { randomInt } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { writePrivateInSharedFolder } from "../../identity/keys/folder.ts";
import { wholeNumber } from "../process/settings.ts";

/** Below the ports that systems assign to outgoing connections, so that a saved port is likely to stay free. */
const PORT_RANGE = [12_000, 20_000] as const;
const MAX_ATTEMPTS = 20;

/** Reuses the port saved in `file`, or else tries `preferred`. If that is taken, picks a random one. Saves the result. */
export async function onSavedPort<Started extends { readonly port: number }>(
  file: string,
  start: (port: number) => Promise<Started>,
  onChange: (from: number, to: number) => void,
  preferred?: number,
): Promise<Started> {
  const saved = existsSync(file) ? wholeNumber(1, 65_535).safeParse(readFileSync(file, "utf8").trim()).data : undefined;
  const first = saved ?? preferred;
  for (let attempt = 1; ; attempt += 1) {
    try {
      const started = await start(attempt === 1 && first !== undefined ? first : randomInt(...PORT_RANGE));
      if (started.port === saved) return started;
      writePrivateInSharedFolder(file, String(started.port));
      if (saved !== undefined) onChange(saved, started.port);
      return started;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE" || attempt === MAX_ATTEMPTS) throw error;
    }
  }
}
