import { describeBehaviours } from "../agents/behaviours.ts";
import { describeDeciding } from "../agents/deciding.ts";

describeBehaviours("qwen");
describeDeciding("qwen");
