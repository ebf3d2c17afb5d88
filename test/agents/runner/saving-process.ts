/** Saves a counter in the given directory until it is killed. It prints each count after its save, from the 100th on. */
import { writeSync } from "node:fs";
import { Journal, readJournaled } from "../../../services/manager/runner/journal/journal.ts";

const dir = process.argv[2];
const journal = new Journal(dir);
const first = Number(readJournaled(dir)?.["count"] ?? 0) + 1;
for (let count = first; ; count += 1) {
  // Each line spans several pages, and about every 25th save compacts.
  journal.save({ count, latest: [count - 2, count - 1, count].map((each) => String(each).padEnd(30_000)) });
  if (count >= first + 100) writeSync(1, `${count}\n`);
}
