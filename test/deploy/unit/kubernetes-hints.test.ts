/** The kubectl commands in hints. `npm run test:kubernetes` runs some of them. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import {
  agentVariableAdvice,
  containerAdvice,
  deploysDaemon,
  provisionerRestartCommand,
  setupCommand,
} from "../../../shared/core/keys/deployment.ts";

beforeEach(() => void vi.stubEnv("COTAL_DEPLOYMENT", "kubernetes"));
afterEach(() => void vi.unstubAllEnvs());

const commands = () =>
  [setupCommand(), provisionerRestartCommand(), containerAdvice("delivery"), agentVariableAdvice("KEY")]
    .join("\n")
    .match(/kubectl .*? -l \S+/g);

test("each command selects one component of this release, in its namespace", () => {
  vi.stubEnv("COTAL_HELM_RELEASE", "agents/team");
  const selector = "-l app.kubernetes.io/instance=team,app.kubernetes.io/component";
  expect(commands()).toEqual([
    `kubectl -n agents rollout restart statefulset ${selector}=trust`,
    `kubectl -n agents rollout restart deployment ${selector}=provisioner`,
    `kubectl -n agents get pods ${selector}=delivery`,
    `kubectl -n agents logs ${selector}=delivery`,
    `kubectl -n agents rollout restart statefulset ${selector}=manager`,
  ]);
});

test("without the release's name, a command still selects no other program's pods", () => {
  expect(provisionerRestartCommand()).toBe(
    "kubectl rollout restart deployment -l app.kubernetes.io/name=cotal,app.kubernetes.io/component=provisioner",
  );
});

test("a daemon without replicas is not expected to answer", () => {
  vi.stubEnv("COTAL_HELM_DAEMONS", "delivery,workflow");
  expect([deploysDaemon("workflow"), deploysDaemon("serving")]).toEqual([true, false]);
});
