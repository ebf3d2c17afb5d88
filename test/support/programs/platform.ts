import { onTestFinished } from "vitest";

/** Runs the rest of the test on another platform's code paths. */
export function pretendPlatform(name: string): void {
  const { platform } = process;
  Object.defineProperty(process, "platform", { value: name });
  onTestFinished(() => void Object.defineProperty(process, "platform", { value: platform }));
}
