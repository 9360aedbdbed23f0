// Scans by the real Trivy with invented advisories, signatures by the real cosign, and gates. All without scripts.
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { check, mouse, open, url } from "./browser.mjs";
import { logIn, test } from "./runner.mjs";

export const pages = [
  "/-/security",
  "/-/security?q=CVE-2099-0001",
  "/build/cart",
  "/build/cart:1?tab=security",
  "/guarded/cart:old",
  "/-/compare?from=build/cart:1&to=build/cart:2",
  "/-/gates/guard",
  "/-/exceptions",
  "/-/limits",
  "/-/changes?repository=guarded/**&security=true",
];

const host = new URL(url).host;
const directory = `${process.env.DOCKER_CONFIG}-security`;
export const publicKeyFile = `${directory}/cosign.pub`;
const markup = "<img src=x onerror=alert(1)>";
const hostile = `org.example:${markup}`;
mkdirSync(directory);

function run(program, ...words) {
  const env = { ...process.env, HOME: directory, COSIGN_PASSWORD: "" };
  return execFileSync(program, words, { cwd: directory, env, encoding: "utf8", stdio: "pipe" }).trim();
}

/** Pushes what a script of tests/scanning makes, and returns its digest. */
function push(image, content, script = "images.py", ...words) {
  const layout = image.replaceAll(/\W/g, "-");
  const digest = run("python3", new URL(`../scanning/${script}`, import.meta.url).pathname, ...words, layout, JSON.stringify(content));
  run("crane", "push", "--insecure", layout, `${host}/${image}`);
  return digest;
}

const page = await open({ javaScriptEnabled: false });
const { press, type } = mouse(page);
const text = () => page.textContent("main");

async function waitFor(path, selector) {
  const deadline = Date.now() + 120_000;
  for (await page.goto(`${url}${path}`); !(await page.isVisible(selector)); await page.reload()) {
    check(Date.now() < deadline, `${path} does not show ${selector}`);
    await page.waitForTimeout(300);
  }
}

async function promote(image, tag) {
  await page.goto(`${url}/${image}`);
  await type("main input[name=tag]", tag);
  await press("form[action='/-/move'] button");
  if (await page.isVisible("form:has([name=confirmed])")) await press("button.danger");
}

const debian = (version) => ({ system: "debian 12.5", packages: [{ name: "libssl3", version, source: "openssl" }] });
const vulnerable = push("build/cart:1", { ...debian("3.0.11-1"), npm: { lodash: "4.17.20" } });
const repaired = push("build/cart:2", { ...debian("3.0.99-1"), jars: { [hostile]: "1.0" }, npm: { lodash: "4.17.20" } });
push("build/odd:1", { system: "fedora 40", packages: [{ name: "bash", version: "5.2-1" }] });
run("crane", "copy", "--insecure", `${host}/build/cart:1`, `${host}/guarded/cart:old`);
await logIn(page);

await test("an image without a scan result is not shown as clean", async () => {
  await page.goto(`${url}/build/cart:1?tab=security`);
  check((await text()).includes("vulnerabilities are not known") && !(await text()).includes("no findings"), await text());
  push("tools/trivy-java-db:1", {}, "databases.py", "java");
  const advisories = [
    { id: "CVE-2099-0001", ecosystem: "debian 12", package: "openssl", fixed: "3.0.99-1", severity: "critical" },
    { id: "CVE-2099-0002", ecosystem: "npm", package: "lodash", severity: "low" },
    { id: "CVE-2099-0003", ecosystem: "maven", package: hostile, fixed: "2.0", severity: "medium", title: markup },
  ];
  push("tools/trivy-db:2", advisories, "databases.py", "advisories");
  await waitFor("/build/odd", "tbody >> text=cannot be scanned");
  await press("tbody a.marks");
  check((await text()).includes("vulnerabilities are not known") && !(await text()).includes("no findings"), await text());
  await press("header >> text=Security");
  check(await page.isVisible("tr:has-text('build/odd') >> text=cannot be scanned"), "the coverage does not name it");
});

await test("findings come worst first, can be limited to fixable ones, and have an SBOM", async () => {
  await waitFor("/build/cart", "tbody >> text=1 critical");
  await press("tbody a.marks:has-text('1 critical')");
  const listed = async () => String(await page.locator(".findings td:first-child a").allTextContents());
  check((await listed()) === "CVE-2099-0001,CVE-2099-0002", await listed());
  await press("text=With a fix");
  check((await listed()) === "CVE-2099-0001", await listed());
  const [download] = await Promise.all([page.waitForEvent("download"), page.click("a[download]")]);
  check(JSON.parse(readFileSync(await download.path(), "utf8")).components.some(({ name }) => name === "libssl3"), "the SBOM lacks a package");
  await press("text=Scan again");
  await page.waitForSelector(".notice >> text=is queued");
});

await test("a package leads to the workloads that run it", async () => {
  const data = { images: [{ image: `${host}/build/cart:1`, workloads: ["shop/Deployment/cart"] }] };
  run("curl", "-fsS", "-u", `root:${process.env.PASSWORD}`, "-X", "PUT", "-H", "content-type: application/json", "-d", JSON.stringify(data), `${url}/api/v1/clusters/main/uses`);
  await press("header >> text=Security");
  await press("main a >> text=CVE-2099-0001");
  await type("main input[name=q]", "libssl3");
  await press("text=Find images");
  check((await page.locator("table").first().locator("tbody tr").count()) === 1 && (await text()).includes("shop/Deployment/cart"), await text());
});

await test("a comparison names fixed and new findings, and a hostile package name stays text", async () => {
  await waitFor("/-/compare?from=build/cart:1&to=build/cart:2", "h3:has-text('New') + table >> text=CVE-2099-0003");
  check(await page.isVisible("h3:has-text('Fixed') + table >> text=CVE-2099-0001"), await text());
  check(!(await text()).includes("CVE-2099-0002"), "a finding of both images is listed");
  for (const path of [page.url(), `${url}/build/cart:2?tab=security`, `${url}/-/security?q=CVE-2099-0003`]) {
    await page.goto(path);
    check((await text()).includes(hostile) && (await page.locator("main img").count()) === 0, `${path}: ${await text()}`);
  }
});

await test("a signature counts only after it is verified, by a gate that was tried first", async () => {
  run("cosign", "generate-key-pair");
  run("cosign", "signing-config", "create", "--out", "config.json");
  run("cosign", "trusted-root", "create", "--out", "root.json");
  run("cosign", "sign", "--yes", "--signing-config", "config.json", "--trusted-root", "root.json", "--key", "cosign.key", `${host}/build/cart@${repaired}`);
  await page.goto(`${url}/build/cart:2`);
  check((await text()).includes("not verified") && !(await text()).includes("Signed by"), await text());
  await page.goto(`${url}/-/gates?repositories=guarded/**`);
  await press("text=Signed with a key");
  await type("main input[name=name]", "guard");
  await type("[name='spec.signedBy.0.key']", readFileSync(publicKeyFile, "utf8"));
  await page.selectOption("[name='spec.vulnerabilities.severity']", "critical");
  await page.selectOption("[name='spec.mode']", "Warn");
  await press("text=Try without saving");
  check(await page.isVisible("tr:has-text('guarded/cart:old') >> text=not signed"), await text());
  await press("button.main");
  await page.goto(`${url}/build/cart:2`);
  check((await text()).includes("Signed by release") && !(await text()).includes("not verified"), await text());
});

await test("a promotion shows what a gate warns about or refuses, and the page of the image says why", async () => {
  await promote("build/cart:1", "guarded/cart:warned");
  check(await page.isVisible(".notice.danger >> text=CVE-2099-0001"), await text());
  await page.goto(`${url}/-/gates/guard`);
  await page.selectOption("[name='spec.mode']", "Enforce");
  await press("button.main");
  await promote("build/cart:1", "guarded/other:1");
  check((await text()).includes("is refused by gate guard"), await text());
  await page.goto(`${url}/guarded/cart@${vulnerable}`);
  check(await page.isVisible(".gates li:has-text('refuses this image') >> text=CVE-2099-0001"), await text());
});

await test("a finding gets an exception in two clicks, and stays visible", async () => {
  await page.goto(`${url}/guarded/cart:old?tab=security`);
  await press("tr:has-text('CVE-2099-0002') >> text=Add an exception");
  await type("[name='spec.reason']", markup);
  await press("button.main");
  check((await text()).includes("CVE-2099-0002 lodash in guarded/cart") && (await page.locator("main img").count()) === 0, await text());
  await page.goto(`${url}/guarded/cart:old?tab=security`);
  check(await page.isVisible("tr:has-text('CVE-2099-0002') >> text=exception cve-2099-0002"), await text());
  check(page.problems.length === 0, page.problems.join("; "));
});
await page.context().close();
