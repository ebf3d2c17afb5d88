/** The section `model` of a team file, which sets the model of the team's model agents once. */
import { ModelFields } from "./model-fields.ts";
import { PersonaFields } from "./persona.ts";
import { type YamlFile, parseKnownFields } from "./yaml-file.ts";

export type ModelSettings = ModelFields & Pick<PersonaFields, "model" | "variant">;

const Section = ModelFields.extend({ name: PersonaFields.shape.model.unwrap(), variant: PersonaFields.shape.variant });

/** The variables in its `name` and `url` must have been replaced. */
export function parseTeamModel(yaml: YamlFile, section: unknown): ModelSettings {
  if (typeof section === "string")
    throw yaml.error(["model"], "expected the model's name and where it is", "write {name: qwen3, url: ADDRESS}");
  const { name, ...settings } = parseKnownFields(yaml, Section, section, ["model"]);
  return { ...settings, model: name };
}

/** An agent with a server of its own takes nothing, so that the team's key never goes there. Another model has another price. */
export function inheritedModel(team: ModelSettings | undefined, own: ModelSettings): ModelSettings {
  if (team === undefined || own.url !== undefined || own.provider !== undefined) return {};
  if (own.model === undefined || own.model === team.model) return team;
  const { price: _price, variant: _variant, ...server } = team;
  return server;
}
