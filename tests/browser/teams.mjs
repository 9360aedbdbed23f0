// The administrator of a team logs in by single sign-on, and serves the team on its page.
import { Buffer } from "node:buffer";
import { generateKeyPairSync, sign } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { check, look, mouse, open, url } from "./browser.mjs";
import { api } from "./registry.mjs";
import { test } from "./runner.mjs";

export const pages = ["/-/teams", "/-/teams/pay"];

// An OpenID provider that logs in its one person without a question.
const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
const encode = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
let nonce;

function idToken() {
  const iat = Math.floor(Date.now() / 1000);
  const claims = { iss: issuer, aud: "pages", sub: "lead", groups: ["pay-leads"], nonce, iat, auth_time: iat, exp: iat + 3600 };
  const signed = `${encode({ alg: "ES256", kid: "key" })}.${encode(claims)}`;
  return `${signed}.${sign("sha256", Buffer.from(signed), { key: privateKey, dsaEncoding: "ieee-p1363" }).toString("base64url")}`;
}

const provider = createServer((request, response) => {
  const { pathname, searchParams } = new URL(request.url, issuer);
  if (pathname === "/authorize") {
    nonce = searchParams.get("nonce");
    const answer = new URLSearchParams({ code: "code", state: searchParams.get("state") });
    return response.writeHead(302, { location: `${searchParams.get("redirect_uri")}?${answer}` }).end();
  }

  const documents = {
    "/keys": () => ({ keys: [{ ...publicKey.export({ format: "jwk" }), kid: "key", alg: "ES256", use: "sig" }] }),
    "/token": () => ({ id_token: idToken(), access_token: "unused", token_type: "Bearer" }),
  };
  const discovery = { issuer, authorization_endpoint: `${issuer}/authorize`, token_endpoint: `${issuer}/token`, jwks_uri: `${issuer}/keys` };
  return response.writeHead(200, { "content-type": "application/json" }).end(JSON.stringify(documents[pathname]?.() ?? discovery));
});
await once(provider.listen(0, "127.0.0.1"), "listening");
const issuer = `http://127.0.0.1:${provider.address().port}`;

writeFileSync(`${process.env.LOGIN_CLIENTS}/sso.id`, "pages");
writeFileSync(`${process.env.LOGIN_CLIENTS}/sso.secret`, "a secret of the web pages");
await api("PUT", "issuers/sso", { issuer, audiences: ["pages"], groupsClaim: "groups", rules: [{ claims: {} }] });
await api("PUT", "teams/pay", { members: [{ subjects: ["group:sso:pay-leads"], role: "admin" }], quota: { bytes: "1Gi" } });
await api("PUT", "teams/bank", {});

const page = await open();
const { press, type } = mouse(page);

await test("a team's administrator from single sign-on sees only its own team", async () => {
  await page.goto(`${url}/-/login?next=/-/teams`);
  await page.click("a.button.wide");
  await page.waitForURL(`${url}/-/teams`);
  // The request to the provider.
  page.problems.length = 0;

  check(!(await page.textContent("main")).includes("bank"), "the list has another team");
  await press("main a[href='/-/teams/pay']");
  await look(page, "team-of-its-administrator");
});

await test("it adds a robot, whose token pushes only within the team", async () => {
  await press("a[aria-label$=': Robots']");
  await type("form[action='/-/access/robot'] input[name=name]", "ci");
  await press("form[action='/-/access/robot'] button");

  const [token] = (await page.textContent("main")).match(/rst_[0-9a-z_]+/);
  const headers = { authorization: `Basic ${btoa(`pay+ci:${token}`)}` };
  const begin = async (repository) => (await fetch(`${url}/v2/${repository}/blobs/uploads/`, { method: "POST", headers })).status;
  check((await begin("pay/app")) === 202 && (await begin("bank/app")) === 403, "the robot has other permissions");
});

await test("it adds a webhook and a member and sets the retention, but cannot raise the quota", async () => {
  await page.goto(`${url}/-/teams/pay`);
  await press("a[aria-label$=': Webhooks']");
  await type("main input[name=name]", "pay+chat");
  await type("[name='spec.url']", "https://chat.example.com/hook");
  await press("form.editor button.main");

  await page.goto(`${url}/-/teams/pay`);
  await page.waitForSelector("main a[href='/-/webhooks/pay+chat']");
  await type("[name^='spec.members'][name$='subjects']", "group:sso:pay-leads group:sso:pay");
  await type("[name='spec.retention.untaggedFor']", "7d");
  await press("form.editor button.main");
  const { definition } = await api("GET", "teams/pay");
  check(definition.members[0].subjects.includes("group:sso:pay") && definition.retention.untaggedFor === "7d", JSON.stringify(definition));

  await type("[name='spec.quota.bytes']", "1Ti");
  await press("form.editor button.main");
  await page.waitForSelector("text=only a registry administrator can change the repositories");
});

await page.context().close();
await api("DELETE", "issuers/sso");
provider.close();
