// Draws addresses as rows, with their clients on the left and a lane (a column) for each broker.
import { useState } from "preact/hooks";
import { useClientOrigins } from "./clientorigins.js";
import { compact, count, duration, plural, rate, visible } from "./format.js";
import { useGrowth, useRates } from "./hooks.js";
import { newBacklogOf, stepTrack } from "./moves.js";
import { problemTone } from "./states.js";
import { addressLink, chip, hopLink, html } from "./ui.js";

// These sizes are in pixels, and must match the rules for .board in style.css.
const ROW = 34;
const CLIENT_WIDTH = 132;
const CLIENTS_WIDTH = 184;

const MAX_LANES = 4;
const MAX_CLIENTS = 60;
/** This many clients fit on a screen, however few the rows are. */
const SCREEN_OF_CLIENTS = 18;
const MAX_EDGES = 400;

/** An edge that crosses more rows than this is faint until it is pointed at. */
const NEAR_ROWS = 6;

/** @param {End[]} ends @param {"links" | "messages" | "unsettled"} field */
export const sumOf = (ends, field) => ends.reduce((sum, end) => sum + end[field], 0);

/** Returns the clients of the ends that have links, or of all ends if none has links. @param {End[]} ends */
function clientsOf(ends) {
  const attached = ends.filter((end) => end.links > 0);
  return [...new Set((attached.length ? attached : ends).flatMap((end) => end.clients))];
}

/** @typedef {{ name: string, y: number, sends: number[], receives: number[] }} Client sends and receives hold row indexes */

/** @param {number[]} numbers */
function median(numbers) {
  const sorted = numbers.toSorted((a, b) => a - b);
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
}

/** Picks the clients with the most addresses, and places each beside its median row. @param {DrawnAddress[]} rows */
function placeClients(rows) {
  /** @type {Map<string, Client>} */
  const byName = new Map();
  const named = (/** @type {string} */ name) => {
    const client = byName.get(name) ?? { name, y: 0, sends: [], receives: [] };
    byName.set(name, client);
    return client;
  };
  rows.forEach((row, i) => {
    for (const name of clientsOf(row.senders)) named(name).sends.push(i);
    for (const name of clientsOf(row.receivers)) named(name).receives.push(i);
  });
  const rowsOf = (/** @type {Client} */ c) => [...c.sends, ...c.receives];
  let edges = 0;
  const clients = [...byName.values()]
    .sort((a, b) => rowsOf(b).length - rowsOf(a).length)
    .slice(0, Math.min(MAX_CLIENTS, Math.max(rows.length, SCREEN_OF_CLIENTS)))
    .filter((c) => {
      edges += rowsOf(c).length;
      return edges <= MAX_EDGES;
    });
  for (const c of clients) c.y = (median(rowsOf(c)) + 0.5) * ROW;
  clients.sort((a, b) => a.y - b.y || a.name.localeCompare(b.name));
  const height = Math.max(rows.length, clients.length) * ROW;
  clients.forEach((c, i) => {
    const lowest = height - (clients.length - i - 0.5) * ROW;
    c.y = Math.min(Math.max(c.y, i ? clients[i - 1].y + ROW : 0), lowest);
  });
  return { clients, height, hidden: byName.size - clients.length };
}

/** Shortens a name in the middle, since generated ids differ at their ends. @param {string} text @param {number} most */
function shorten(text, most) {
  const letters = [...visible(text)];
  return letters.length <= most ? letters.join("") : `${letters.slice(0, most - 7).join("")}…${letters.slice(-6).join("")}`;
}

/** @typedef {{ client?: string, row?: number }} Pointed */

/** @param {{ layout: ReturnType<typeof placeClients>, pointed: Pointed, point: (p: Pointed) => void, pick?: (name: string) => void }} props */
function Clients({ layout: { clients, height }, pointed, point, pick }) {
  const { labelOf, titleOf } = useClientOrigins();
  const middle = (CLIENT_WIDTH + CLIENTS_WIDTH) / 2;
  const edge = (/** @type {Client} */ c, /** @type {"sends" | "receives"} */ role, /** @type {number} */ row) => {
    const offset = role === "sends" ? -3 : 3;
    const [from, to] = [c.y + offset, (row + 0.5) * ROW + offset];
    const isLit = pointed.client === c.name || pointed.row === row;
    const isFar = Math.abs(from - to) > NEAR_ROWS * ROW;
    return html`<path class="${role} ${isLit ? "lit" : ""} ${isFar ? "far" : ""}" d="M${CLIENT_WIDTH} ${from}C${middle} ${from} ${middle} ${to} ${CLIENTS_WIDTH} ${to}" />`;
  };
  const isLit = (/** @type {Client} */ c) => pointed.client === c.name || [...c.sends, ...c.receives].includes(pointed.row ?? -1);
  return html`
    <svg width=${CLIENTS_WIDTH} height=${height} aria-hidden="true">
      ${clients.flatMap((c) => [...c.sends.map((row) => edge(c, "sends", row)), ...c.receives.map((row) => edge(c, "receives", row))])}
    </svg>
    ${clients.map(
      (c) => html`
        <button type="button" key=${c.name} class="client ${isLit(c) ? "lit" : ""}" style=${{ top: `${c.y}px` }}
          title="${visible(titleOf(c.name))}: sends to ${c.sends.length}, receives from ${c.receives.length}" onClick=${() => pick?.(c.name)}
          onPointerEnter=${() => point({ client: c.name })} onPointerLeave=${() => point({})}
          onFocus=${() => point({ client: c.name })} onBlur=${() => point({})}>${shorten(labelOf(c.name), 30) || '""'}</button>`,
    )}`;
}

/**
 * Returns the hops of each lane. A move goes from left to right, and the last lane holds all remaining hops.
 * @param {AddressMap} map @returns {string[][]}
 */
function lanesOf(map) {
  const used = new Set(map.addresses.flatMap((a) => [...a.senders, ...a.receivers].map((end) => end.hop)));
  const moving = map.addresses.flatMap((a) => (a.move ? [a.move.from, a.move.to] : []));
  const hops = [...new Set([...moving, ...[...used].sort()])];
  if (hops.length <= MAX_LANES) return hops.map((hop) => [hop]);
  return [...hops.slice(0, MAX_LANES - 1).map((hop) => [hop]), hops.slice(MAX_LANES - 1)];
}

/** Draws the senders or the receivers of an address in a lane. @param {End[]} ends @param {"sends" | "receives"} role */
function endMark(ends, role) {
  if (ends.length === 0) return html`<span></span>`;
  const links = sumOf(ends, "links");
  const text = `${plural(links, role === "sends" ? "sender" : "receiver")}, ${plural(sumOf(ends, "messages"), "message")} so far`;
  return html`<span class="end ${role} ${links ? "" : "gone"}" role="img" aria-label=${text} title=${text}>${links ? compact(links) : ""}</span>`;
}

/** @param {DrawnAddress} row @param {string[]} hops */
function laneCell(row, hops) {
  const [senders, receivers] = [row.senders, row.receivers].map((ends) => ends.filter((end) => hops.includes(end.hop)));
  const isUsed = senders.length + receivers.length > 0;
  return html`
    <td class="lane" data-head=${laneName(hops)}>
      ${isUsed ? html`<div>${endMark(senders, "sends")}<i></i>${endMark(receivers, "receives")}</div>` : null}
    </td>`;
}

/** @param {string[]} hops */
const laneName = (hops) => (hops.length > 1 ? `${hops.length} more brokers` : visible(hops[0].replace(/^amqp:\/\//, "")));

/** Returns the CSS classes that join a row to neighbours that share its transactions. @param {DrawnAddress[]} rows @param {number} i */
function jointOf(rows, i) {
  const { joined } = rows[i];
  if (!joined) return "";
  return `joined ${rows[i - 1]?.joined === joined ? "above" : ""} ${rows[i + 1]?.joined === joined ? "below" : ""}`;
}

/**
 * @param {DrawnAddress} row @param {"old" | "new"} side @param {number} largest
 * @param {number | null | undefined} resting the count on that side, if the address does not move now
 */
function backlogCell(row, side, largest, resting) {
  const { move } = row;
  if (!move || move.step === "done") return typeof resting === "number" ? count(resting) : null;
  if (move.kind === "exchange" || (side === "new" && move.step === "check")) return null;
  const backlog = side === "old" ? move.backlog : newBacklogOf(row);
  if (backlog === null) return html`<span class="soft" title="The ${side} broker gives no count.">?</span>`;
  const width = backlog && Math.max(2, (100 * backlog) / largest);
  return html`<span class=${backlog ? "" : "soft"}>${count(backlog)}</span><i class="bar" style=${{ width: `${width}%` }}></i>`;
}

/** Draws the backlog of an address that does not move. @param {DrawnAddress | undefined} row @param {boolean} isGrowing */
function restingBacklogCell(row, isGrowing) {
  if (!row || row.kind === "exchange" || row.kind === "temporary") return null;
  if (row.backlog !== null) return html`<span class=${isGrowing ? "warning" : row.backlog ? "" : "soft"}>${count(row.backlog)}</span>`;
  return row.backlogReason && html`<span class="soft" title="There is no count: ${visible(row.backlogReason)}.">?</span>`;
}

/** Says how fast the old queue empties, and the time left. @param {number | null} backlog @param {number | undefined} perSecond */
const paceOf = (backlog, perSecond) => (backlog && perSecond ? `${duration(backlog / perSecond)} left at ${rate(perSecond)}` : "");

const ABOUT_COLUMNS = html`<p class="padded note">
  <b>Backlog</b> is what waits at the brokers; where they give no count, the address's page says why.${" "}
  <b>Uses</b> lists the features that its clients use and that not every broker has, such as transactions, selectors, groups and delays.
</p>`;

/** @param {{ map: AddressMap, counted?: DrawnAddress[], countedAt?: number, at: number, problems: Problem[], pick?: (client: string) => void }} props counted has the backlogs */
export function Board({ map, counted = map.addresses, at, countedAt = at, problems, pick }) {
  const rows = map.addresses;
  const [pointed, point] = useState(/** @type {Pointed} */ ({}));
  const rates = useRates(at, () =>
    rows.flatMap((a) => [
      /** @type {[string, number]} */ ([`in ${a.address}`, sumOf(a.senders, "messages")]),
      /** @type {[string, number]} */ ([`out ${a.address}`, sumOf(a.receivers, "messages")]),
    ]),
  );
  const growing = useGrowth(
    countedAt,
    counted.map((a) => [a.address, a.backlog]),
  );
  const layout = placeClients(rows);
  const lanes = lanesOf(map);
  const hasMoves = rows.some((a) => a.move);
  const hasWaits = hasMoves || rows.some((a) => a.holdup);
  const largest = Math.max(1, ...rows.flatMap((a) => [a.move?.backlog ?? 0, newBacklogOf(a) ?? 0]));
  const pointedClient = layout.clients.find((c) => c.name === pointed.client);
  const litRows = pointedClient ? [...pointedClient.sends, ...pointedClient.receives] : [];
  const laneHead = (/** @type {string[]} */ hops) => {
    const problem = problems.find((p) => p.type === "hop" && hops.includes(p.name));
    const tone = problem ? problemTone(problem) : "";
    const [, host, port] = hops[0].match(/^(?:\w+:\/\/)?(?:.*@)?(.*?)(:\d+)?$/s) ?? [];
    const [isOld, isNew] = [map.moves.some((m) => m.from === hops[0]), map.moves.some((m) => m.to === hops[0])];
    const side = isOld === isNew ? "" : isOld ? "old" : "new";
    const broker = html`${hopLink(hops[0], host)}<small>${[port, side].filter(Boolean).join(" · ")}</small>`;
    return html`<th scope="col" class="lane"><div class="broker ${tone}" title=${hops.join("\n")}>${hops.length > 1 ? `${hops.length} more` : broker}</div></th>`;
  };
  const rowView = (/** @type {DrawnAddress} */ a, /** @type {number} */ i) => {
    const waitsFor = visible(a.move?.waitsFor ?? a.holdup ?? "");
    const pace = a.move?.step === "empty" ? paceOf(a.move.backlog, rates.get(`out ${a.address}`)) : "";
    const restingAt = (/** @type {"from" | "to"} */ side) =>
      counted.find((x) => x.address === a.address)?.backlogs?.find((b) => b.hop === (a.move ?? map.moves[0])?.[side])?.backlog;
    const clients = clientsOf([...a.senders, ...a.receivers]).map(visible);
    return html`
      <tr key=${a.address} class="${litRows.includes(i) ? "lit" : ""} ${a.refused ? "refused" : ""}"
        onPointerEnter=${() => point({ row: i })} onPointerLeave=${() => point({})}>
        <td class="wide name ${jointOf(rows, i)}" title="${visible(a.address)} (${a.kind}${a.joined ? ", shares a transaction" : ""})">
          ${addressLink(a.address)}${a.kind !== "queue" && a.kind !== "unknown" && html` <small class="soft">${a.kind}</small>`}
        </td>
        <td class="wide clients-text" data-head="Clients">${clients.slice(0, 3).join(", ")}${clients.length > 3 && ` and ${clients.length - 3} more`}</td>
        ${lanes.map((hops) => laneCell(a, hops))}
        ${
          hasMoves
            ? html`
              <td class="progress" data-head="Step">${a.move ? stepTrack(a.move.step) : null}</td>
              <td class="number backlog" data-head="Old backlog">${backlogCell(a, "old", largest, restingAt("from"))}</td>
              <td class="number backlog" data-head="New backlog">${backlogCell(a, "new", largest, restingAt("to"))}</td>`
            : html`
              <td class="number" data-head="In">${rate(rates.get(`in ${a.address}`)) || null}</td>
              <td class="number" data-head="Out">${rate(rates.get(`out ${a.address}`)) || null}</td>
              <td class="number" data-head="Backlog">${restingBacklogCell(
                counted.find((x) => x.address === a.address),
                growing.has(a.address),
              )}</td>`
        }
        ${
          hasWaits
            ? html`<td class="wide waits" data-head="Waits for" title=${waitsFor}>${waitsFor ? html`<div>${waitsFor}${pace && ` (${pace})`}</div>` : null}</td>`
            : html`<td class="wide waits" data-head="Uses"><div>${growing.has(a.address) && chip("growing", "warning")} ${a.uses.join(", ") || "nothing special"}</div></td>`
        }
      </tr>`;
  };
  return html`
    <div class="scroll"><div class="board ${pointed.client !== undefined ? "focused" : ""}" style=${{ "--lanes": lanes.length }}>
      <div class="clients">
        <h3>Clients ${layout.hidden > 0 && html`<span>(${count(layout.hidden)} not drawn)</span>`}</h3>
        <div><${Clients} layout=${layout} pointed=${pointed} point=${point} pick=${pick} /></div>
      </div>
      <table>
        <thead><tr>
          <th scope="col" class="name">Address</th><th scope="col" class="clients-text">Clients</th>
          ${lanes.map(laneHead)}
          ${
            hasMoves
              ? html`<th scope="col" class="progress">Step</th>
                <th scope="col" class="number">Old backlog</th><th scope="col" class="number">New backlog</th>`
              : html`<th scope="col" class="number">In</th><th scope="col" class="number">Out</th><th scope="col" class="number">Backlog</th>`
          }
          <th scope="col" class="waits">${hasWaits ? "Waits for" : "Uses"}</th>
        </tr></thead>
        <tbody>${rows.map(rowView)}</tbody>
      </table>
    </div></div>
    ${!hasWaits && ABOUT_COLUMNS}`;
}

export const boardLegend = html`
  <ul class="legend board-legend">
    <li><span class="end sends"></span> senders</li>
    <li><span class="end receives"></span> receivers</li>
    <li><span class="end gone"></span> have left</li>
    <li><span class="joint"></span> share a transaction</li>
  </ul>`;
