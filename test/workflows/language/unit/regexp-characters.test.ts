import { expect, onTestFinished, test, vi } from "vitest";
import { characterClass } from "../../../../shared/workflows/language/library/regexp/characters.ts";

test("a character class is scanned once, but every run is charged the same for it", () => {
  const scans = vi.spyOn(String.prototype, "matchAll");
  onTestFinished(() => scans.mockRestore());
  const translate = (flags: string) => {
    scans.mockClear();
    let units = 0;
    const translated = characterClass(String.raw`[\p{Sc}k]`, flags, { spend: (more: number) => (units += more) });
    return { translated, units, scans: scans.mock.calls.length };
  };
  const [first, second] = [translate("u"), translate("u")];
  expect(first).toMatchObject({ scans: 3, units: 10_209 });
  expect(second).toEqual({ ...first, scans: 0 });
  expect(translate("iu").translated).not.toBe(first.translated);
});
