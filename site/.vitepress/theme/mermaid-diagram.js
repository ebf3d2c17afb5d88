/** Draws a `mermaid` code block in the browser. Only a page with a diagram loads the library. */
import libraryUrl from "@mermaid-js/tiny/dist/mermaid.tiny.js?url";
import { useData } from "vitepress";
import { h, onMounted, ref, watch } from "vue";

let library;
let drawings = 0;

function loadLibrary() {
  library ??= new Promise((resolve, reject) => {
    const script = document.createElement("script");
    script.src = libraryUrl;
    script.addEventListener("load", () => resolve(globalThis.mermaid));
    script.addEventListener("error", () => reject(new Error(`Cannot load ${libraryUrl}`)));
    document.head.append(script);
  });
  return library;
}

export const MermaidDiagram = {
  props: { source: { type: String, required: true } },
  setup(props) {
    const { isDark } = useData();
    const text = decodeURIComponent(props.source);
    const svg = ref("");

    async function draw() {
      const mermaid = await loadLibrary();
      mermaid.initialize({
        startOnLoad: false,
        suppressErrorRendering: true,
        theme: isDark.value ? "dark" : "neutral",
      });
      drawings += 1;
      svg.value = (await mermaid.render(`diagram-${drawings}`, text)).svg;
    }
    onMounted(draw);
    watch(isDark, draw);

    // The source is shown until the diagram is ready, and stays if it cannot be drawn.
    return () =>
      svg.value === "" ? h("pre", { class: "diagram" }, text) : h("div", { class: "diagram", innerHTML: svg.value });
  },
};
