import { request, url } from "../api.js";
import { useAction } from "../hooks.js";
import { Card, Field, failure, Heading, html, submitted } from "../ui.js";

/** @param {{ session: Session, role: Role, onDone: () => void }} props role is what the requested page needs */
export function Login({ session, role, onDone }) {
  const { busy, error, run } = useAction();
  const logIn = (/** @type {Record<string, string>} */ body) => run(() => request("POST", url("session"), { body }).then(onDone));
  const scope = session.takesTokens ? ` A token gets it from the scope fingerpost.role:${role}.` : "";
  const lack = session.user ? ` You are logged in as ${session.user}, with the role ${session.role}.${scope}` : "";
  return html`
    <div class="narrow">
      <${Heading} title="Log in" about=${role !== "none" && `This page needs the role ${role}.${lack}`} />
      <${Card}>
        ${
          session.canLogIn
            ? html`
              <form class="padded" onSubmit=${submitted(logIn)}>
                <${Field} label="User" name="user" autocomplete="username" required=${!session.takesTokens} />
                <${Field} label="Password" name="password" type="password" autocomplete="current-password" required
                  hint=${session.takesTokens ? "Or paste an access token, which needs no user." : undefined} />
                ${failure(error)}
                <button type="submit" class="primary" aria-disabled=${busy}>Log in</button>
              </form>`
            : html`<p class="padded">
                This listener does not accept passwords. Give the router a users file with <code>routectl user add</code>. If it takes
                no certificates either, you can open the console on its own machine, but not if it runs in a container. To let everybody
                read the console, set <code>anonymousRole: viewer</code>, and name ANONYMOUS in <code>http.sasl</code>.
              </p>`
        }
      <//>
    </div>`;
}
