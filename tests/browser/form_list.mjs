// Every form of the web UI that changes something, with what it needs and what it must do. `forms.mjs` tries each row.
//
// route      its POST route
// prepare    creates what it is about under a new name, and returns the address of its page
// form       its selector on that page, if the action is not enough; button: the one to press
// input      what the reader types, by the name of the field
// state      reads what it changes. A form without one changes nothing that is stored.
// notice     what the next page says
// removes    what the question names; preview: the page with the form has named that already
// meanwhile  what another administrator changes after the page was opened
// mistake    a field, and a wrong value for it
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout } from "node:timers/promises";
import { check, url } from "./browser.mjs";
import { api, pushBlob, pushImage } from "./registry.mjs";

export const PASSWORD = "the password of a walker";

// An empty registry, which also takes events.
const other = createServer((request, response) => response.end('{"repositories": [], "tags": []}'));
await once(other.listen(0, "127.0.0.1"), "listening");
const otherUrl = `http://127.0.0.1:${other.address().port}`;

const find = (path) => api("GET", path).catch(() => null);
const tags = async (name) => (await find(`tags?repository=${name}`))?.tags.map(({ tag, digest }) => [tag, digest]);
const tokens = (kind) => async (name) => (await api("GET", `${kind}/${name}/tokens`)).tokens.map(({ id }) => id);
const sessions = async (name) => (await api("GET", `sessions?subject=user:${name}`)).sessions.map(({ id }) => id);
const moveTags = (...moves) => api("POST", "moves", { moves });
const logsIn = async (name, password) => (await fetch(`${url}/v2/`, { headers: { authorization: `Basic ${btoa(`${name}:${password}`)}` } })).ok;
const startSession = (name) =>
  fetch(`${url}/-/login`, { method: "POST", redirect: "manual", headers: { origin: url }, body: new URLSearchParams({ name, password: PASSWORD }) });

/** `steps` run in turn with the name, and then the address is returned. */
const after = (address, ...steps) => async (name) => {
  for (const step of steps) await step(name);
  return address.replaceAll("NAME", name);
};
const images = async (name) => {
  for (const tag of ["one", "two"]) await pushImage(name, tag, tag);
};
const user = (name) => api("POST", "users", { name, password: PASSWORD });
const robot = (name) => api("POST", "robots", { name, grants: [{ repositories: name, role: "pull" }] });
const token = (kind) => (name) => api("POST", `${kind}/${name}/tokens`, { description: "walked" });
const quota = (tags) => (name) => api("PUT", `quotas/${name}`, { repositories: name, tags });
const note = (change) => (name) => api("PATCH", `notes?repository=${name}`, change);
const rule = (role) => (name) => api("PUT", `policies/${name}`, { rules: [{ subjects: ["group:walkers"], repositories: [name], role }] });

function accountForms(kind, create) {
  const common = { prepare: after(`/-/${kind}/NAME`, create), state: (name) => find(`${kind}/${name}`) };
  const meanwhile = (name) => api("PATCH", `${kind}/${name}`, { disabled: true });
  const mistake = kind === "users" ? ["groups", "Not A Group"] : ["grants", "everything"];
  const prepare = after(`/-/${kind}/NAME`, create, token(kind));
  return [
    { ...common, route: `/-/${kind}/{name}`, input: { description: "typed" }, notice: "Saved", meanwhile, mistake },
    { ...common, route: `/-/${kind}/{name}/delete`, removes: "This removes NAME", notice: "NAME was removed", meanwhile },
    { route: `/-/${kind}/{name}/tokens/delete`, prepare, state: tokens(kind), removes: "(walked)", notice: "was removed" },
  ];
}

const nextMonth = new Date(Date.now() + 30 * 864e5).toISOString().slice(0, 10);
/** For each kind: a document, which `variant` changes; a field with another value; and a wrong value for that field. */
const documents = {
  policies: [(name, variant) => ({ rules: [{ subjects: [`group:${variant}`], repositories: [name], role: "pull" }] }), "spec.rules.0.subjects", "group:typed", "nobody:"],
  issuers: [
    (name, variant) => ({ issuer: `https://127.0.0.1:1/${name}`, audiences: [variant], rules: [{ claims: { sub: "a" }, groups: ["walkers"] }] }),
    "spec.audiences", "typed", "",
  ],
  mirrors: [(_, variant) => ({ from: [`${otherUrl}/${variant}`] }), "spec.bytes", "500Gi", "much"],
  replications: [(name, variant) => ({ from: { url: otherUrl }, repositories: [`${name}/${variant}`] }), "spec.repositories", "NAME/typed", "Not/A//Pattern"],
  retentions: [(name, variant) => ({ repositories: [name], keep: [variant], untaggedFor: "7d", ignoreRunning: true }), "spec.untaggedFor", "9d", "soon"],
  webhooks: [(name, variant) => ({ url: otherUrl, repositories: [`${name}/${variant}`] }), "spec.repositories", "NAME/typed", "Not/A//Pattern"],
  gates: [(name, variant) => ({ repositories: [`${name}/${variant}`], mode: "Report", vulnerabilities: { severity: "high" } }), "spec.repositories", "NAME/typed", "Not/A//Pattern"],
  exceptions: [(name, variant) => ({ advisory: "CVE-2099-0009", repositories: [name], reason: variant, expires: nextMonth }), "spec.expires", nextMonth.replace(/..$/, "28T12:00:00Z"), "2020-01-01"],
  teams: [(name, variant) => ({ description: variant, repositories: [`teams/${name}/**`] }), "spec.quota.bytes", "5Gi", "much"],
  limits: [(name, variant) => ({ subjects: [`robot:${name}-${variant}*`], requestsPerSecond: 100 }), "spec.requestsPerSecond", "250", "0"],
};
const put = (kind, variant = "first") => (name) => api("PUT", `${kind}/${name}`, documents[kind][0](name, variant));
const definition = (kind) => async (name) => {
  const found = await find(`${kind}/${name}`);
  return found && !found.deleted ? (found.definition ?? found.spec ?? found.audiences ?? found.rules) : null;
};

function documentForms(kind) {
  const [, field, value, wrong] = documents[kind];
  const common = { prepare: after(`/-/${kind}/NAME`, put(kind)), state: definition(kind), meanwhile: put(kind, "second") };
  return [
    { ...common, route: `/-/${kind}/save`, form: "form.editor", button: "button.main", input: { [field]: value }, notice: "Saved", mistake: [field, wrong] },
    { ...common, route: `/-/${kind}/delete`, removes: "This removes NAME", notice: "NAME was removed" },
  ];
}

async function until(path, condition) {
  const deadline = Date.now() + 30_000;
  while (!condition(await api("GET", path))) {
    check(Date.now() < deadline, `${path} stays as it is`);
    await setTimeout(100);
  }
}

async function stoppedRetention(name) {
  await moveTags(...Array.from({ length: 20 }, (_, number) => ({ tag: `${name}:pr-${number}`, to: `${name}:one` })));
  await pushImage(name, "pr-new", "new");
  await api("PUT", `retentions/${name}`, { repositories: [name], mode: "Remove", warnFor: "0s", ignoreRunning: true, remove: [{ tags: ["pr-*"], beyondNewest: 1 }] });
  await until(`retentions/${name}`, ({ brakes }) => brakes.length > 0);
}

async function failingWebhook(name) {
  await api("PUT", `webhooks/${name}`, { url: "http://127.0.0.1:1", repositories: [name] });
  await images(name);
  await until(`webhooks/${name}`, ({ error }) => error);
}

const ofImages = { state: tags };
const ofNotes = { route: "/-/notes/{*repository}", state: (name) => api("GET", `notes?repository=${name}`) };
const ofPolicy = { state: definition("policies") };
const ofQuota = { state: async (name) => (await find(`quotas/${name}`))?.tags };
const ofGroup = { route: "/-/groups", state: async (name) => (await api("GET", `users/${name}`)).groups };
const ofReader = { isOwn: true, prepare: after("/-/account") };
const tokenShown = "The token is shown only now";

export const forms = [
  ...accountForms("users", user),
  ...accountForms("robots", robot),
  ...Object.keys(documents).flatMap(documentForms),

  { route: "/-/users", prepare: after("/-/users"), input: { name: "NAME", groups: "typed" }, state: (name) => find(`users/${name}`), notice: "Saved", mistake: ["name", "with space"] },
  { route: "/-/users/{name}/password", prepare: after("/-/users/NAME", user), input: { password: "another password" }, state: (name) => logsIn(name, "another password"), notice: "Saved", mistake: ["password", "x".repeat(1025)] },
  { route: "/-/users/{name}/sessions/delete", prepare: after("/-/users/NAME", user, startSession), state: sessions, removes: "logs out", notice: "was logged out" },
  { route: "/-/people/sessions/delete", prepare: after("/-/people?subject=user:NAME", user, startSession), state: sessions, removes: "logs out", notice: "was logged out" },
  { route: "/-/robots/{name}/tokens", prepare: after("/-/robots/NAME", robot), input: { description: "typed" }, state: tokens("robots"), notice: tokenShown, mistake: ["limits", "everything"] },
  { ...ofGroup, prepare: after("/-/groups", user), form: "form.fields", input: { group: "NAME", add: "NAME" }, notice: "Saved", mistake: ["add", "nobody-at-all"] },
  { ...ofGroup, prepare: after("/-/groups", user, (name) => api("PATCH", `groups/${name}`, { add: [name] })), form: "form.member:has([value=NAME])", removes: "from the group NAME", notice: "NAME was removed" },

  { ...ofReader, route: "/-/account/tokens", input: { description: "typed", password: PASSWORD }, state: tokens("users"), notice: tokenShown, mistake: ["password", "a wrong password"] },
  { ...ofReader, route: "/-/account/tokens/delete", prepare: after("/-/account", token("users")), state: tokens("users"), removes: "(walked)", notice: "was removed" },
  { ...ofReader, route: "/-/account/sessions/delete", prepare: after("/-/account", startSession), state: sessions, removes: "logs out", notice: "was logged out" },
  { ...ofReader, route: "/-/account/password", input: { password: PASSWORD, new: "another password" }, state: (name) => logsIn(name, "another password"), notice: "Saved", mistake: ["password", "a wrong password"] },
  { ...ofReader, route: "/-/logout" },
  { ...ofReader, route: "/-/login", prepare: after("/-/login"), input: { name: "NAME", password: PASSWORD }, mistake: ["password", "a wrong password"] },
  { route: "/-/display", prepare: after("/"), button: "[value=light]" },

  { ...ofPolicy, route: "/-/access", prepare: after("/-/access/NAME"), input: { subject: "group:walkers" }, notice: "Saved", meanwhile: rule("admin"), mistake: ["repositories", "Not/A//Pattern"] },
  { ...ofPolicy, route: "/-/access/remove", prepare: after("/-/access/NAME", rule("pull")), form: "form:has([name=policy][value=NAME])", removes: "away from group:walkers", notice: "was removed", meanwhile: rule("admin") },
  { route: "/-/access/robot", prepare: after("/-/access/NAME"), input: { name: "NAME" }, state: (name) => tokens("robots")(name).catch(() => null), notice: tokenShown, mistake: ["name", "with space"] },

  { ...ofQuota, route: "/-/quotas", prepare: after("/-/quotas"), input: { name: "NAME", repositories: "NAME", tags: "5" }, notice: "Saved", meanwhile: quota(7), mistake: ["tags", "many"] },
  { ...ofQuota, route: "/-/quotas", prepare: after("/-/quotas?edit=NAME", quota(3)), input: { tags: "5" }, notice: "Saved", meanwhile: quota(7), mistake: ["gigabytes", "1,000"] },
  { ...ofQuota, route: "/-/quotas/delete", prepare: after("/-/quotas", quota(3)), form: "form:has([type=hidden][name=name][value=NAME])", removes: "the quota NAME", notice: "was removed", meanwhile: quota(7) },

  { ...ofNotes, prepare: after("/-/notes/NAME", images), form: "form:has(textarea)", input: { description: "typed" }, notice: "Saved", meanwhile: note({ description: "other" }), mistake: ["description", "x".repeat(60_000)] },
  { ...ofNotes, prepare: after("/-/notes/NAME", images), form: "form.fields:has([name=tags])", input: { tags: "one", deprecated: "typed" }, notice: "Saved", meanwhile: note({ tags: "one", deprecated: "other" }), mistake: ["tags", "not a tag"] },
  { ...ofNotes, prepare: after("/-/notes/NAME", images, note({ tags: "one", deprecated: "too old" })), form: "td form", removes: "too old", notice: "Saved" },

  { ...ofImages, route: "/-/move", prepare: after("/NAME:one", images), input: { tag: "new" }, notice: "NAME:new was added", meanwhile: (name) => pushImage(name, "new", "other"), mistake: ["tag", "not a tag"] },
  { ...ofImages, route: "/-/move", prepare: after("/-/history/NAME:one", images, (name) => pushImage(name, "one", "later")), notice: "NAME:one was moved", meanwhile: (name) => pushImage(name, "one", "other") },
  { ...ofImages, route: "/-/promote", prepare: after("/-/promote", images), input: { moves: "NAME:one a\nNAME:two b", release: "typed" }, notice: "Tags: 2", meanwhile: (name) => pushImage(name, "b", "other"), mistake: ["moves", "NAME:missing a"] },
  { ...ofImages, route: "/-/delete", prepare: after("/-/delete/NAME:one", images), preview: "NAME:one", notice: "NAME:one was deleted", meanwhile: (name) => pushImage(name, "one", "other") },
  { ...ofImages, route: "/-/undo", form: "table form", prepare: after("/-/changes?repository=NAME", images, (name) => moveTags(...["a", "b"].map((tag) => ({ tag: `${name}:${tag}`, to: `${name}:one` })))), removes: "NAME:a, NAME:b", notice: "Tags: 2", meanwhile: (name) => pushImage(name, "b", "other") },
  { ...ofImages, route: "/-/selection/{*repository}", prepare: after("/NAME?q=one", images), button: "[name=all]", removes: "one", notice: "The selection in NAME was deleted", meanwhile: (name) => pushImage(name, "one", "other") },
  { route: "/-/compare/{*repository}", prepare: after("/NAME", images), form: "form.card", button: "[formaction^='/-/compare/']" },
  {
    route: "/-/deleted/{*repository}",
    prepare: after("/-/deleted/NAME", images, (name) => api("DELETE", `images?repository=${name}&tag=one`)),
    state: async (name) => (await api("GET", `deleted?repository=${name}`)).deleted.map(({ digest }) => digest),
    removes: "permanently", notice: "gone for good", meanwhile: (name) => api("DELETE", `images?repository=${name}&tag=two`),
  },

  { route: "/-/retentions/{name}/enforce", prepare: after("/-/retentions/NAME", put("retentions")), state: definition("retentions"), preview: "It would delete in: NAME", notice: "deletes from now on", meanwhile: put("retentions", "second") },
  { route: "/-/retentions/{name}/confirm", prepare: after("/-/retentions/NAME", images, stoppedRetention), removes: "tags of NAME", notice: "Confirmed" },
  { route: "/-/webhooks/{name}/resend", prepare: after("/-/webhooks/NAME", failingWebhook), notice: "queued again" },
  { route: "/-/replications/{name}/tasks", prepare: after("/-/replications/NAME", put("replications")), button: "[value=diff]", notice: "the task is queued" },
  { route: "/-/replications/{name}/tasks", prepare: after("/-/replications/NAME", put("replications")), form: "details form", removes: "stops using the source", notice: "the task is queued" },
  // security.mjs has left a scanned image.
  { route: "/-/scan", prepare: after("/build/cart:1?tab=security"), notice: "is queued" },
  {
    route: "/-/space/layers/{*repository}",
    prepare: after("/-/usage/NAME", images, (name) => pushBlob(name, "left by a refused push")),
    state: (name) => api("GET", `unreferenced-blobs?repository=${name}`),
    removes: "without an image: 1", notice: "Layers were deleted in NAME: 1", meanwhile: (name) => pushBlob(name, "of a running push"),
  },
  { route: "/-/space", prepare: after("/-/space") },
];

/** The routes whose forms appear only in a state that this registry cannot reach, and the tests that send them. */
export const elsewhere = {
  "/-/first-administrator": "registry/server/tests/it/web/logging_in.rs",
  "/-/people/delete": "registry/server/tests/it/web/providers.rs",
  "/-/security/confirm": "registry/server/tests/it/web/buttons.rs",
};

export const stop = () => other.close();
