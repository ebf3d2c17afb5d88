/** Registers the application's steps with the program behind the scripts in `deploy/`. */
import { SETUP_STEPS } from "../../coding/cli/deployment/steps.ts";
import type { Output } from "../core/output/output.ts";
import type { Checkout } from "./checkout.ts";

type Step = (checkout: Checkout, args: readonly string[], out: Output) => Promise<void>;

export const ADDED_STEPS: ReadonlyMap<string, Step> | undefined = SETUP_STEPS;
