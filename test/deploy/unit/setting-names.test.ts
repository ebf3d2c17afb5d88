/** An upgrade or a restore renames the settings in `.env` that the Compose files no longer read. */
import { expect, test } from "vitest";
import { renameSettings, reportSettingSteps } from "../../../cli/deployment/migrations/setting-names.ts";
import { checkoutWith } from "../support.ts";

function renamed(text: string) {
  const checkout = checkoutWith({ ".env": text });
  const lines: string[] = [];
  renameSettings(checkout, { lines: (...more) => void lines.push(...more) });
  return { text: checkout.read(".env"), lines };
}

test("each setting keeps its value, the operator is told, and a second run changes nothing", () => {
  const { text, lines } = renamed(
    "# Mine\nexport COTAL_FACE_PORTS=${PORT}\nCOTAL_AUTH_FACE='main=0.0.0.0:7480'\nCOTAL_SECOND_FACE_PORTS=7491\n",
  );
  expect(text).toBe(
    "# Mine\nexport COTAL_LOOPBACK_PORT=${PORT}\nCOTAL_AUTH_LOOPBACK='main=0.0.0.0:7480'\nCOTAL_SECOND_LOOPBACK_PORT=7491\n",
  );
  expect(lines).toContain("Renamed COTAL_FACE_PORTS to COTAL_LOOPBACK_PORT in .env.");
  expect(renamed(text)).toEqual({ text, lines: [] });
});

test("a setting that needs a decision is reported without its value", () => {
  const lines: string[] = [];
  const checkout = checkoutWith({ ".env": "COTAL_BROKER_SYNC=1s\nCOTAL_LOOPBACK_PORT=2\n" });
  reportSettingSteps(checkout, { lines: (...more) => void lines.push(...more) });
  expect(lines).toEqual([
    expect.stringMatching(/^Note: COTAL_BROKER_SYNC in \.env keeps/),
    expect.stringContaining("next"),
  ]);
  expect(lines.join()).not.toContain("1s");
});

test("the new name's value stays, unless it is empty", () => {
  const both = "COTAL_FACE_PORTS=1\nCOTAL_LOOPBACK_PORT=2\n";
  expect(renamed(both)).toEqual({ text: both, lines: [] });
  expect(renamed("COTAL_FACE_PORTS=1\nCOTAL_LOOPBACK_PORT=\n").text).toBe("COTAL_LOOPBACK_PORT=1\n");
});
