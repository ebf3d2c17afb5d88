import config from "./lib/config.json" with { type: "json" };
import { reviewAll, type Review } from "./lib/review.js";
import { Input } from "./lib/types";

const { files } = cotal.input as Input;
const reviews: Review[] = await reviewAll(files.slice(0, config.limit));
cotal.output(reviews.map((review) => review.file));
