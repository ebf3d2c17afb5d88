import { application } from "../../extension.ts";
import { NO_STEP_VIEWS, type StepViews } from "./step-views.ts";

export const loadStepViews = async (): Promise<StepViews> => (await application?.stepViews()) ?? NO_STEP_VIEWS;
