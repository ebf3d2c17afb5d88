import { expect, test } from "vitest";
import { readPage } from "../pages.ts";

/** Matches the start of `/tmp/cotal` or `/home/ada`, but not of `~/.local/state` or `a/cart.js`. */
const ABSOLUTE_PATH = /(?<=[\s>])\/\w+\/\S*/g;

test("the recording shows a landed change, says that its agent is scripted, and has no paths of a machine", () => {
  const svg = readPage("docs/images/session.svg");
  expect(svg).toMatch(/<title>.*scripted agent.*Land this change\?.*Landed /s);
  expect("<tspan>Anyone who can read /tmp/home can".match(ABSOLUTE_PATH)).toEqual(["/tmp/home"]);
  expect(svg.match(ABSOLUTE_PATH)).toBeNull();
});
