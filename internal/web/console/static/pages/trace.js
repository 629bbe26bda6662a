import { TraceCard } from "../tracecard.js";
import { Heading, html } from "../ui.js";

/** @param {PageProps} props */
export const Trace = ({ query }) => html`
  <${Heading} title="Trace" about="Messages as they pass, latest first. Bodies are never shown." />
  <${TraceCard} pattern=${query.get("pattern") ?? "*"} />`;
