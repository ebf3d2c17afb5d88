/** VitePress's settings. `npm run site:build` first writes the pages and their navigation to `.source`. */
import { readFileSync } from "node:fs";
import { slug } from "github-slugger";
import { defineConfig } from "vitepress";

const sidebar = JSON.parse(readFileSync(new URL("../.source/sidebar.json", import.meta.url), "utf8"));

/** VitePress compiles each page as a Vue template, which would evaluate `{{ x }}`. */
function keepBracesAsText({ renderer: { rules } }) {
  for (const name of ["text", "code_inline"]) {
    const render = rules[name];
    rules[name] = (...args) => render(...args).replaceAll("{{", "&#123;&#123;");
  }
}

function drawDiagrams({ renderer: { rules } }) {
  const render = rules.fence;
  rules.fence = (tokens, index, ...rest) => {
    const { info, content } = tokens[index];
    if (info.trim() !== "mermaid") return render(tokens, index, ...rest);
    return `<MermaidDiagram source="${encodeURIComponent(content)}" />\n`;
  };
}

export default defineConfig({
  title: "Cotal",
  description: "Run AI agents from different vendors as a team.",
  lang: "en",
  srcDir: ".source",
  outDir: "dist",
  // Without this, every page would have its own copy of the navigation's data.
  metaChunk: true,
  // The project has no icon, and this stops browsers from asking for one.
  head: [["link", { rel: "icon", href: "data:," }]],
  markdown: {
    // The pages are plain Markdown, so `<space>`, a final `{…}` and `:name:` are text.
    html: false,
    attrs: { disable: true },
    linkify: false,
    anchor: { slugify: (title) => slug(title) },
    config: (markdown) => markdown.disable("emoji").use(keepBracesAsText).use(drawDiagrams),
  },
  themeConfig: {
    sidebar,
    outline: [2, 3],
    search: {
      provider: "local",
      options: {
        detailedView: true,
        miniSearch: {
          searchOptions: {
            combineWith: "AND",
            // The long reference pages mention most terms, and would push the books out of the first results.
            // VitePress sends this function to the browser as text, so it cannot use anything outside itself.
            boostDocument: (id) => (/^\/(?:start|teams|coding|services|operate)\//.test(id) ? 2 : 1),
          },
        },
      },
    },
  },
  // The search index is one large file, which is loaded only when someone searches.
  vite: { build: { chunkSizeWarningLimit: 10_000 } },
});
