// The shell of the console: the session, the navigation, and the router's status.
import { render } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { bus, messageOf, request, url, usePoll } from "./api.js";
import { Doubts } from "./doubts.js";
import { clock, duration } from "./format.js";
import { Menu, Tabs, usePages } from "./menu.js";
import { Login } from "./pages/login.js";
import { currentPlace } from "./places.js";
import { announce, code, failure, html } from "./ui.js";

/** @type {Role[]} */
const ROLES = ["none", "viewer", "operator", "admin"];

/** Returns the page that the fragment names, as in #/routes?search=orders, or else the page that the path names. */
function usePlace() {
  // A page rewrites its own fragment without an event, so a link may lead to the fragment that this state already holds.
  // visit counts every navigation, so that such a link still changes the state.
  const [{ fragment, previous, visit }, setPlace] = useState({ fragment: location.hash, previous: "", visit: 0 });
  // An ordinary effect runs a frame later, and would miss a navigation in between.
  useLayoutEffect(() => {
    const follow = (/** @type {HashChangeEvent} */ { oldURL }) =>
      setPlace((old) => ({ fragment: location.hash, previous: new URL(oldURL).hash, visit: old.visit + 1 }));
    addEventListener("hashchange", follow);
    return () => removeEventListener("hashchange", follow);
  }, []);
  const place = currentPlace(fragment);
  useLayoutEffect(() => void (place !== fragment && history.replaceState(null, "", place)), [visit]);
  const [, name, query] = place.match(/^#\/(\w+)\??(.*)$/) ?? [];
  return { previous, visit, name: name ?? document.body.dataset.page, query: new URLSearchParams(query) };
}

function ThemeSwitch() {
  const [theme, setTheme] = useState(localStorage.getItem("theme") ?? "auto");
  useLayoutEffect(() => {
    document.documentElement.dataset.theme = theme;
    localStorage.setItem("theme", theme);
    bus.dispatchEvent(new Event("changed")); // Charts read their colours only when they get a sample.
  }, [theme]);
  const next = { auto: "light", light: "dark" }[theme] ?? "auto";
  return html`<button type="button" class="small" onClick=${() => setTheme(next)}>Theme: ${theme}</button>`;
}

function Toast() {
  const [text, setText] = useState("");
  useEffect(() => document.addEventListener("announce", (event) => setText(/** @type {CustomEvent} */ (event).detail)), []);
  useEffect(() => {
    const timer = setTimeout(() => setText(""), 6000);
    return () => clearTimeout(timer);
  }, [text]);
  return html`<div class="toast" role="status">${text || null}</div>`;
}

/** @param {{ session: Session }} props */
function Account({ session }) {
  const logOut = () => request("DELETE", url("session")).catch((error) => announce(messageOf(error)));
  return html`
    <span class="who">${session.user || "anonymous"} <span class="soft">${session.role}</span></span>
    ${session.edit && html`<span class="who soft">May edit ${session.edit.length ? session.edit.map((entry, i) => [i > 0 && ", ", code(entry)]) : "nothing"}</span>`}
    ${session.canLogOut && html`<button type="button" class="small" onClick=${logOut}>Log out</button>`}
    ${session.canLogIn && !session.user && html`<a class="button small" href="#/login">Log in</a>`}`;
}

/** @param {number} at the time of the last answer, in seconds */
const ageText = (at) => `What you see is from ${clock(at * 1000)}, ${duration(Date.now() / 1000 - at)} ago.`;

/** @param {{ session: Session, silence?: string, expectsLogin: boolean }} props silence is set while the page is offline */
function Console({ session, silence, expectsLogin }) {
  const can = (/** @type {Role} */ role) => ROLES.indexOf(session.role) >= ROLES.indexOf(role);
  const { previous, visit, name, query } = usePlace();
  /** @type {import("./api.js").Polled<Status>} */
  const { data: status, at, error } = usePoll(can("viewer") ? url("status") : null);
  const pages = usePages(can);
  const listed = pages.filter((page) => can(page.role) && !page.isUnlisted);
  const page = pages.find(({ title }) => title.toLowerCase() === name) ?? pages[0];
  const { View, role } = page;
  const title = query.get("name") || query.get("pattern") || page.title;
  const needsLogin = name === "login" || !can(role) || (expectsLogin && !session.user && !can("viewer"));
  const router = status?.name;
  const main = useRef(/** @type {HTMLElement | null} */ (null));
  const focusPage = () => main.current?.querySelector("h1")?.focus();
  useEffect(() => {
    document.title = [needsLogin ? "Log in" : title, router, "Fingerpost"].filter(Boolean).join(" · ");
  }, [title, router, needsLogin]);
  useLayoutEffect(() => {
    if (needsLogin) main.current?.querySelector("input")?.focus();
    else if (visit > 0 || session.user) focusPage();
  }, [visit, needsLogin]);
  const loggedIn = () => {
    if (name === "login") location.hash = previous || "#/overview";
  };
  const trouble = silence ?? (error && `${error} ${status ? ageText(at) : ""}`);
  const current = needsLogin ? undefined : page;
  return html`
    <button type="button" class="skip" onClick=${focusPage}>Skip to the page</button>
    <aside>
      <div class="brand">
        <img src=${url("console/icon.svg")} alt="" width="32" height="32" />
        <div><b>Fingerpost</b><span class="soft">${router}</span></div>
        <span id="state" class=${trouble ? "error" : "ok"} role="status">${trouble ? "offline" : "live"}</span>
      </div>
      <${Menu} listed=${listed} current=${current} />
      <div class="account"><${Account} session=${session} /><${ThemeSwitch} /></div>
    </aside>
    <main ref=${main} class=${trouble ? "offline" : ""}>
      <${Tabs} listed=${listed} current=${current} />
      ${failure(trouble)}
      <${Doubts} />
      ${
        needsLogin
          ? html`<${Login} session=${session} role=${name === "login" ? "none" : "viewer"} onDone=${loggedIn} />`
          : html`<${View} key=${visit} can=${can} session=${session} status=${status} query=${query} />`
      }
    </main>
    <${Toast} />`;
}

/** Every user may poll the session. That shows a change of rights, and whether the router answers. */
function App() {
  /** @type {import("./api.js").Polled<Session>} */
  const { data: session, at, error, status } = usePoll(url("session"));
  const [expectsLogin, setExpectsLogin] = useState(false); // a login has ended, or a request has needed one
  useEffect(() => bus.addEventListener("unauthorized", () => setExpectsLogin(true)), []);
  useEffect(() => void (session?.user && setExpectsLogin(true)), [session?.user]);
  const retry = () => bus.dispatchEvent(new Event("changed"));
  if (error && (!session || status === 401))
    return html`<main>${failure(error)}<button type="button" onClick=${retry}>Try again</button></main>`;
  // A new key remounts the console, which discards the data loaded for the previous user.
  return (
    session &&
    html`<${Console} key="${session.user} ${session.role}" session=${session} silence=${error && `${error} ${ageText(at)}`}
      expectsLogin=${expectsLogin} />`
  );
}

document.body.replaceChildren();
render(html`<${App} />`, document.body);
