// The shell of the console: the session, the navigation, and the router's status.
import { render } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { bus, messageOf, request, url, usePoll } from "./api.js";
import { clock } from "./format.js";
import { Menu, Tabs, usePages } from "./menu.js";
import { Login } from "./pages/login.js";
import { currentPlace } from "./places.js";
import { announce, failure, html } from "./ui.js";

/** @type {Role[]} */
const ROLES = ["none", "viewer", "operator", "admin"];

/** Returns the page that the fragment names, as in #/routes?search=orders, or else the page that the path names. */
function usePlace() {
  // A page rewrites its own fragment without an event, so a link may lead to the fragment that this state already holds.
  // visit counts every navigation, so that such a link still changes the state.
  const [{ fragment, previous, visit }, setPlace] = useState({ fragment: location.hash, previous: "", visit: 0 });
  useEffect(() => {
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

function useSession() {
  const [state, setState] = useState(/** @type {{ session?: Session, error?: string }} */ ({}));
  const [refused, setRefused] = useState(false);
  const refresh = () =>
    request("GET", url("session")).then(
      ({ data }) => setState({ session: data }),
      (error) => setState({ error: messageOf(error) }),
    );
  useEffect(() => {
    refresh();
    bus.addEventListener("unauthorized", () => refresh().then(() => setRefused(true)));
  }, []);
  return { ...state, refused, refresh: () => refresh().then(() => setRefused(false)) };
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

/** @param {{ session: Session, onChange: () => void }} props */
function Account({ session, onChange }) {
  const logOut = () => request("DELETE", url("session")).then(onChange, (error) => announce(messageOf(error)));
  return html`
    <span class="who">${session.user || "anonymous"} <span class="soft">${session.role}</span></span>
    ${session.canLogOut && html`<button type="button" class="small" onClick=${logOut}>Log out</button>`}
    ${session.canLogIn && !session.user && html`<a class="button small" href="#/login">Log in</a>`}`;
}

/** @param {{ session: Session, refused: boolean, refresh: () => Promise<void> }} props */
function Console({ session, refused, refresh }) {
  const can = (/** @type {Role} */ role) => ROLES.indexOf(session.role) >= ROLES.indexOf(role);
  const { previous, visit, name, query } = usePlace();
  /** @type {import("./api.js").Polled<Status>} */
  const { data: status, at, error } = usePoll(can("viewer") ? url("status") : null);
  const pages = usePages(can);
  const listed = pages.filter((page) => can(page.role) && !page.isUnlisted);
  const page = pages.find(({ title }) => title.toLowerCase() === name) ?? pages[0];
  const { View, role } = page;
  const title = query.get("name") || query.get("pattern") || page.title;
  const needsLogin = name === "login" || !can(role) || (refused && !can("viewer"));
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
    return refresh();
  };
  const current = needsLogin ? undefined : page;
  return html`
    <button type="button" class="skip" onClick=${focusPage}>Skip to the page</button>
    <aside>
      <div class="brand">
        <img src=${url("console/icon.svg")} alt="" width="32" height="32" />
        <div><b>Fingerpost</b><span class="soft">${router}</span></div>
        <span id="state" class=${error ? "error" : "ok"} role="status">${error ? "offline" : "live"}</span>
      </div>
      <${Menu} listed=${listed} current=${current} />
      <div class="account"><${Account} session=${session} onChange=${refresh} /><${ThemeSwitch} /></div>
    </aside>
    <main ref=${main} class=${error ? "offline" : ""}>
      <${Tabs} listed=${listed} current=${current} />
      ${failure(error && `${error}${status ? ` What you see is from ${clock(at * 1000)}.` : ""}`)}
      ${
        needsLogin
          ? html`<${Login} session=${session} role=${name === "login" ? "none" : "viewer"} onDone=${loggedIn} />`
          : html`<${View} key=${visit} can=${can} status=${status} query=${query} />`
      }
    </main>
    <${Toast} />`;
}

function App() {
  const { session, error, refused, refresh } = useSession();
  if (error) return html`<main>${failure(error)}<button type="button" onClick=${refresh}>Try again</button></main>`;
  // A new key remounts the console, which discards the data loaded for the previous user.
  return session && html`<${Console} key="${session.user} ${session.role}" session=${session} refused=${refused} refresh=${refresh} />`;
}

document.body.replaceChildren();
render(html`<${App} />`, document.body);
