/**
 * The steps of `deploy/remove-space`, in their order. Each takes the space's name, and is safe to repeat.
 *
 * ```
 * work       in the service `spaces`   check that the space can be removed, and print its open work
 * unlanded   in each manager           print its unlanded work
 * remove     in the service `spaces`   close the space, and delete its data and the daemons' keys
 * manager    in each manager           delete the manager's data, except its clone of a repository
 * finish     in the service `spaces`   delete the remaining files
 * ```
 */
import { existsSync } from "node:fs";
import { TrustCommand, runTrust } from "../../launcher/processes/trust-program.ts";
import { removeContainerManagerData } from "../../launcher/container/manager-data.ts";
import { removeSpaceFiles } from "../../launcher/stack/remove-space.ts";
import { ErrorCode, badRequest, notExecuted, toCotalError } from "../../shared/core/contract/errors.ts";
import { SPACE_TOKEN } from "../../shared/core/contract/grammar.ts";
import { isBeingRemoved, trustPaths } from "../../shared/identity/keys/folder.ts";
import { createOutput } from "../core/output/output.ts";
import { printKeptClones, printOpenWork, printUnlandedWork } from "./removal-report.ts";

/** The volumes of `services/trust/initialise.ts`. */
const STATE = "/state";
const OPERATOR_STATE = "/desk";

const [step = "", space = ""] = process.argv.slice(2);
const { COTAL_SERVERS: servers = "", COTAL_SPACES: listed = "", COTAL_MANAGER_DATA: dataPattern = "" } = process.env;
const location = { state: STATE, space, server: servers };
/** A manager whose data directory has no `{space}` serves one space, which may be another. */
const managerData = dataPattern.includes("{space}") ? [dataPattern.replaceAll("{space}", space)] : [];
const out = createOutput(false);

function assertRemovable(): void {
  if (listed.split(",").some((name) => name.trim() === space)) {
    const next = "take it out of COTAL_SPACES in .env, run docker compose up -d, and then remove it";
    throw notExecuted(ErrorCode.FailedPrecondition, `${space} is in COTAL_SPACES, so it would be created again`, next);
  }
  if (!existsSync(trustPaths(STATE).spaceTrust(space)) && !isBeingRemoved(STATE, space))
    throw notExecuted(ErrorCode.NotFound, `space ${space} does not exist`, "check its name");
}

async function runStep(): Promise<void> {
  if (!SPACE_TOKEN.test(space)) throw badRequest("expected a space's name", "use only letters, digits, _ and -");
  switch (step) {
    case "work":
      assertRemovable();
      return printOpenWork(out, location, OPERATOR_STATE);
    case "unlanded":
      return managerData.forEach((data) => printUnlandedWork(out, data));
    case "remove":
      assertRemovable();
      await runTrust(TrustCommand.Remove, location);
      return;
    case "manager":
      for (const data of managerData) printKeptClones(out, await removeContainerManagerData(data));
      return undefined;
    case "finish":
      if (!isBeingRemoved(STATE, space)) throw badRequest(`space ${space} is not being removed`);
      return [OPERATOR_STATE, STATE].forEach((state) => removeSpaceFiles(state, space));
    default:
      throw badRequest(`unknown step ${JSON.stringify(step)}`, "run deploy/remove-space");
  }
}

runStep().catch((thrown: unknown) => {
  out.error(toCotalError(thrown));
  process.exitCode = 1;
});
