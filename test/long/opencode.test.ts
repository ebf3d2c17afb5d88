import { describeBehaviours } from "../agents/behaviours.ts";
import { describeDeciding } from "../agents/deciding.ts";

describeBehaviours("opencode");
describeDeciding("opencode");
