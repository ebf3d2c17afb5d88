import { describeBehaviours } from "./behaviours.ts";
import { describeDeciding } from "./deciding.ts";

describeBehaviours("qwen");
describeDeciding("qwen");
