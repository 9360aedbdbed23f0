// Uses the pages of a registry in a real browser, as people do. tests/browser/run starts the registry and pushes images with real clients.
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { check, keyboard, look, mouse, open, url } from "./browser.mjs";
import { finish, logIn, skip, test } from "./runner.mjs";

const host = new URL(url).host;
const password = process.env.PASSWORD;
const isWhole = process.env.WHOLE === "1";

/** Copies a command from the page, and runs it with crane in place of docker. */
function runCopied(command) {
  const [program, verb, image] = command.split(" ");
  check(program === "docker" && verb === "pull", `not a pull command: ${command}`);
  execFileSync("crane", ["pull", "--insecure", image, "/dev/null"]);
}

async function clipboard(page, button) {
  await page.context().grantPermissions(["clipboard-read", "clipboard-write"], { origin: url });
  await page.click(button);
  await page.waitForSelector(".copy.done");
  return page.evaluate(() => navigator.clipboard.readText());
}

await test("somebody finds an image, and the copied command pulls it", async () => {
  const page = await open();
  await logIn(page);
  await page.keyboard.press("Control+k");
  await page.keyboard.type(`${host}/team/app:1.4`);
  await page.keyboard.press("Enter");
  await page.waitForURL(`${url}/team/app:1.4`);
  await look(page, "image");
  runCopied(await clipboard(page, "main .command .copy"));
  await page.context().close();
});

await test("an image is promoted, and an undo that is too late says so", async () => {
  const page = await open();
  await logIn(page, "/team/app:1.3");
  await page.fill("main input[name=tag]", "prod/app:stable");
  await page.click("form[action='/-/move'] button");
  await page.waitForSelector("text=There is no repository prod/app");
  await page.click("button.danger");
  await page.waitForURL(`${url}/-/history/prod/app:stable`);
  execFileSync("crane", ["digest", "--insecure", `${host}/prod/app:stable`]);
  await page.goto(`${url}/-/changes?repository=prod/app`);
  // Somebody else deletes the tag meanwhile.
  execFileSync("crane", ["delete", "--insecure", `${host}/prod/app:stable`]);
  await page.click("tbody .actions button");
  await page.waitForSelector("[role=alert] >> text=That did not work");
  await page.click("footer button[name=theme][value=light]");
  await page.waitForURL(`${url}/-/changes?repository=prod/app`);
  await page.context().close();
});

await test("access is given to two people and taken from one", async () => {
  const page = await open();
  await logIn(page, "/-/access/team/app");
  for (const name of ["anna", "bert"]) {
    await page.fill("form[action='/-/access'][method=post] input[name=subject]", name);
    await page.click("form[action='/-/access'][method=post] button");
    await page.waitForSelector(`.notice >> text=${name}`);
  }
  await page.click("tr:has-text('user:anna') .actions button");
  await page.click("button.danger >> text=Confirm");
  await page.waitForSelector(".notice >> text=anna was removed");
  const left = await page.textContent("tbody");
  check(left.includes("user:bert") && !left.includes("user:anna"), `left: ${left}`);
  await page.context().close();
});

await test("a write-once tag is deleted only after a question", async () => {
  const page = await open();
  await logIn(page, "/-/policies");
  await page.fill("main input[name=name]", "releases");
  await mouse(page).press("text=Edit as YAML");
  await page.fill("main textarea", "writeOnce: [{repositories: [kept/**], tags: ['*']}]");
  await page.click("main button.main");
  await page.waitForURL(`${url}/-/policies/releases`);
  execFileSync("crane", ["copy", "--insecure", `${host}/team/app:1.3`, `${host}/kept/app:1`], { stdio: "pipe" });
  await page.goto(`${url}/-/changes?repository=kept/app`);
  await page.click("tbody .actions button");
  await page.waitForSelector(".notice.danger >> text=the policy releases");
  await look(page, "question");
  execFileSync("crane", ["digest", "--insecure", `${host}/kept/app:1`]);
  await page.click("button.danger");
  await page.waitForSelector(".notice >> text=was reverted");
  await page.context().close();
});

for (const [how, options, hands] of [["by keyboard", {}, keyboard], ["without scripts", { javaScriptEnabled: false }, mouse]]) {
  await test(`50 tags are deleted in three steps and restored in one, ${how}`, async () => {
    const count = () => execFileSync("crane", ["ls", "--insecure", `${host}/shop/cart`], { encoding: "utf8" }).trim().split("\n").length;
    const page = await open(options);
    const { press, type } = hands(page);
    await logIn(page, "/shop/cart");
    await type("main input[type=search]", "pr-*");
    await press(".heading button");
    await press("button[name=all]");
    await press("button.danger");
    check(count() === 3, `${count()} tags are left`);
    await press(".notice button");
    check(count() === 53, `${count()} tags are back`);
    await page.context().close();
  });
}

await test("what the untagged images would free takes three clicks", async () => {
  const page = await open();
  await logIn(page, "/shop/cart");
  await mouse(page).press("a >> text=Untagged");
  await page.check("#select-page");
  await mouse(page).press("button >> text=Delete selected");
  const [images, freed] = await page.locator(".figures dd").allTextContents();
  check(images === "4" && /^[1-9]/.test(freed), `${images} images free ${freed}`);
  await page.context().close();
});

/** A working day: log in, find an image, pull it, delete and restore a tag, move one back, make a robot, log out. */
async function journey(page, { press, type }, robot, inspect) {
  const digest = (image) => execFileSync("crane", ["digest", "--insecure", `${host}/${image}`], { encoding: "utf8" });
  const find = async (image) => {
    await type("#search", `${host}/${image}`);
    await press("form[role=search] button");
    check(page.url() === `${url}/${image}`, `the search led to ${page.url()}`);
  };
  await page.goto(url);
  await press("header .person a");
  await type("main input[name=name]", "root");
  await type("main input[name=password]", password);
  await press("button.main");

  await find("team/app:1.4");
  runCopied(await page.textContent("main .command code"));
  const deleted = digest("team/app:1.4");
  await press("main a.danger");
  await inspect(page, "delete");
  await press("button.danger");
  check((await page.locator("td.name a[href$=':1.4']").count()) === 0, "the tag is still there");
  await press(".notice button");
  check(digest("team/app:1.4") === deleted, "the tag was not restored");

  await find("team/app:latest");
  await press("main a[href^='/-/history/']");
  await inspect(page, "history");
  await page.waitForSelector("td strong >> text=1.4");
  const before = digest("team/app:latest");
  await press("tbody .actions button");
  check(digest("team/app:latest") !== before, "the tag was not moved");

  await find("team/app");
  await press("main a[href^='/-/access/']");
  await inspect(page, "access");
  await type("form[action='/-/access/robot'] input[name=name]", robot);
  await press("form[action='/-/access/robot'] button");
  await inspect(page, "token");
  const token = await page.textContent("main .command code");
  const asRobot = { env: { ...process.env, DOCKER_CONFIG: `${process.env.DOCKER_CONFIG}-${robot}` }, stdio: "pipe" };
  execFileSync("crane", ["auth", "login", "--insecure", host, "-u", robot, "-p", token], asRobot);
  execFileSync("crane", ["ls", "--insecure", `${host}/team/app`], asRobot);

  await press("header .person button");
  await page.goto(`${url}/-/account`);
  await page.waitForSelector("main >> text=Log in");
  check(page.problems.length === 0, page.problems.join("; "));
  await page.context().close();
}

await test("a working day with the mouse", async () => {
  const page = await open();
  await journey(page, mouse(page), "ci", look);
});

await test("a working day by keyboard alone", async () => {
  const page = await open();
  await journey(page, keyboard(page), "build", () => {});
});

await test("a working day without scripts", async () => {
  const page = await open({ javaScriptEnabled: false });
  await journey(page, mouse(page), "deploy", () => {});
});

await test("without scripts, the colors can be changed and no button is dead", async () => {
  const page = await open({ javaScriptEnabled: false });
  await logIn(page, "/team/app");
  await mouse(page).press("td.name a");
  await mouse(page).press("footer button[name=theme][value=dark]");
  check((await page.getAttribute("html", "data-theme")) === "dark", "the colors did not change");
  check(!(await page.isVisible(".copy")), "a button that needs scripts is shown");
  await page.context().close();
});

await test("text of strangers is shown as it was written", async () => {
  const page = await open();
  await logIn(page, "/strange/app:1");
  check((await page.textContent("main")).includes("<img src=x onerror=alert(1)>"), "the label is missing");
  check((await page.$$("main img, main a[href^=javascript]")).length === 0, "the label became markup");
  await look(page, "strange");
  await page.context().close();
});

await test("a page on another port can neither frame these pages nor send their forms", async () => {
  if (process.env.HTTPS_PROXY) {
    return skip("behind the proxy, the browser reaches only the registry");
  }
  // Another port is the same site, so the browser sends the cookie.
  const frames = ["/", "/team/app", "/-/users", "/-/delete/team/app"].map((path) => `<iframe src="${url}${path}"></iframe>`);
  const form = `<form method="post" action="${url}/-/delete"><button name="image" value="team/app">Send</button></form>`;
  const other = createServer((_, response) => response.setHeader("content-type", "text/html").end(form + frames.join("")));
  await once(other.listen(0, "127.0.0.1"), "listening");
  const page = await open();
  await logIn(page);
  await page.goto(`http://127.0.0.1:${other.address().port}/`);
  const framed = page.mainFrame().childFrames().map((frame) => frame.url());
  check(framed.length === frames.length && !framed.some((address) => address.startsWith(url)), `framed: ${framed}`);
  const [answer] = await Promise.all([page.waitForResponse(`${url}/-/delete`), page.click("button")]);
  check(await answer.request().headerValue("cookie"), "the browser sent no cookie, so the test shows nothing");
  check(answer.status() === 403, `the form got ${answer.status()}`);
  execFileSync("crane", ["digest", "--insecure", `${host}/team/app:1.4`]);
  await page.context().close();
  other.close();
});

const pages = [
  "/",
  "/team",
  "/team/app",
  "/team/app:1.4",
  "/team/app?untagged=true",
  "/-/compare?from=team/app:1.3&to=team/app:1.4",
  "/-/usage/team/**",
  "/-/usage/team/app",
  "/-/help/how-to/use-the-web-ui",
  "/-/changes",
  "/-/search?q=a",
  "/-/deleted/team/app",
  "/-/account",
  "/-/access/team/app",
  "/-/access?subject=user:root",
  "/-/users",
  "/-/users/root",
  "/-/people?subject=user:root",
  "/-/promote",
  "/-/past/team/app",
  "/-/robots",
  "/-/groups",
  "/-/teams",
  "/-/policies",
  "/-/issuers",
  "/-/quotas",
  "/-/mirrors",
  "/-/retentions",
  "/-/webhooks",
  "/-/replications",
  "/-/notes/team/app",
  "/-/audit",
  "/-/traffic",
  "/-/refusals",
  "/-/overview",
  "/-/registry",
  "/nothing/here",
  "/-/login",
];
if (process.env.IS_LOCAL) {
  for (const file of ["artifacts", "editors", "security", "space", "states", "tasks", "answers", "teams"]) pages.push(...(await import(`./${file}.mjs`)).pages);
} else {
  skip("artifacts, editors, scans and tasks need a registry on this machine");
}
const looks = [
  { width: 1280, colorScheme: "light", locale: "en-US" },
  { width: 360, colorScheme: "dark", locale: "zh-TW" },
  // The narrowest window in which tables keep their columns.
  { width: 641, colorScheme: "dark", locale: "en-US" },
  { width: 360, colorScheme: "light", locale: "en-US" },
  { width: 1280, colorScheme: "dark", locale: "zh-TW" },
];
for (const { width, colorScheme, locale } of isWhole ? looks : looks.slice(0, 3)) {
  await test(`all pages at ${width} px, ${colorScheme}, ${locale}`, async () => {
    const page = await open({ viewport: { width, height: 800 }, colorScheme, locale });
    await logIn(page);
    for (const path of pages) {
      await page.goto(`${url}${path}`);
      const language = await page.getAttribute("html", "lang");
      check(language === (locale === "zh-TW" ? "zh-Hant" : "en"), `${path} is in ${language}`);
      await look(page, `${path}-${width}-${colorScheme}-${locale}`);
    }
    await page.context().close();
  });
}

// Last, since it leaves hundreds of objects.
if (process.env.IS_LOCAL) await import("./forms.mjs");

await finish();
