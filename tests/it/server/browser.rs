//! A headless Chromium, driven through chromedriver with the WebDriver protocol.

use std::{fs, path::Path, time::Duration};

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::{Value, json};
use tempfile::TempDir;
use testing::{
    limit::RunInTime,
    process::{Process, free_port, new_command, wait_for},
    users::is_root,
};
use ureq::Agent;

/// WebDriver's codes for keys.
pub const TAB: &str = "\u{e004}";
pub const ENTER: &str = "\u{e007}";

/// Enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Chromium must not contact any other host by itself.
const ARGUMENTS: &[&str] = &[
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];

pub struct Browser {
    agent: Agent,
    /// The URL of the session.
    url: String,
    _driver: Process,
    _folder: TempDir,
}

impl Browser {
    pub fn start() -> Browser {
        let (folder, port) = (tempfile::tempdir().expect("a folder"), free_port());
        let is_installed = new_command("chromedriver")
            .arg("--version")
            .output_in_time()
            .is_ok();
        assert!(is_installed, "run scripts/setup.sh --browser");
        let mut command = new_command("chromedriver");
        command
            .arg(format!("--port={port}"))
            .env("TMPDIR", folder.path());
        let driver = Process::start("chromedriver", command, &folder.path().join("log"));
        let config = Agent::config_builder()
            .proxy(None)
            .proxy(None)
            .http_status_as_error(false);
        let mut browser = Browser {
            agent: config.timeout_global(Some(TIMEOUT)).build().into(),
            url: format!("http://127.0.0.1:{port}"),
            _driver: driver,
            _folder: folder,
        };
        wait_for("chromedriver", TIMEOUT, || {
            let status = browser.agent.get(format!("{}/status", browser.url)).call();
            status.map_err(|error| error.to_string())
        });
        let mut arguments = ARGUMENTS.to_vec();
        // Chromium refuses to run as root otherwise.
        arguments.extend(is_root().then_some("--no-sandbox"));
        let wanted = json!({
            "goog:chromeOptions": {"args": arguments},
            "goog:loggingPrefs": {"browser": "ALL", "performance": "ALL"},
        });
        let session = browser.post("session", json!({"capabilities": {"alwaysMatch": wanted}}));
        browser.url += &format!("/session/{}", session["sessionId"].as_str().expect("an id"));
        browser
    }

    #[track_caller]
    fn post(&self, path: &str, body: Value) -> Value {
        let request = self.agent.post(format!("{}/{path}", self.url));
        let mut response = request
            .send(body.to_string())
            .expect("chromedriver answers");
        let text = response.body_mut().read_to_string().expect("a body");
        assert!(response.status().is_success(), "{path} {body}: {text}");
        serde_json::from_str::<Value>(&text).expect("JSON")["value"].take()
    }

    /// Sends a command of Chromium's DevTools protocol.
    fn devtools(&self, command: &str, parameters: Value) -> Value {
        self.post(
            "goog/cdp/execute",
            json!({"cmd": command, "params": parameters}),
        )
    }

    pub fn open(&self, url: &str) {
        self.post("url", json!({"url": url}));
    }

    /// Runs the body of a JavaScript function in the page, and returns its result.
    #[track_caller]
    pub fn run(&self, script: &str) -> Value {
        self.post("execute/sync", json!({"script": script, "args": []}))
    }

    /// Returns the visible text of the first element that matches a selector.
    #[track_caller]
    pub fn text(&self, selector: &str) -> String {
        let script = format!(
            "const found = document.querySelector({}); return found?.checkVisibility() ? found.innerText : ''",
            json!(selector)
        );
        self.run(&script).as_str().expect("text").to_owned()
    }

    /// Waits until an element shows this text.
    #[track_caller]
    pub fn wait_for_text(&self, selector: &str, text: &str) {
        wait_for(&format!("`{text}` in {selector}"), TIMEOUT, || {
            match self.text(selector).contains(text) {
                true => Ok(()),
                false => Err(self.text("body")),
            }
        });
    }

    pub fn press(&self, key: &str) {
        let strokes = ["keyDown", "keyUp"].map(|stroke| json!({"type": stroke, "value": key}));
        let keyboard = json!({"type": "key", "id": "keyboard", "actions": strokes});
        self.post("actions", json!({"actions": [keyboard]}));
    }

    /// Sets the size of the screen in CSS pixels.
    pub fn set_screen(&self, width: u32, height: u32, is_phone: bool) {
        let screen =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": is_phone});
        self.devtools("Emulation.setDeviceMetricsOverride", screen);
    }

    /// Sets the colours that the user prefers: `light` or `dark`.
    pub fn set_colours(&self, scheme: &str) {
        let features = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.devtools("Emulation.setEmulatedMedia", features);
    }

    /// Writes a picture of the whole page as PNG.
    pub fn save_screenshot(&self, path: &Path) {
        let shot = self.devtools(
            "Page.captureScreenshot",
            json!({"captureBeyondViewport": true}),
        );
        let png = BASE64_STANDARD.decode(shot["data"].as_str().expect("a picture"));
        fs::write(path, png.expect("Base64")).expect("writes");
    }

    /// Returns what the console has got since the last call.
    pub fn take_console(&self) -> Vec<String> {
        self.take_log("browser")
    }

    /// Returns the URLs that pages have requested since the last call.
    pub fn take_requests(&self) -> Vec<String> {
        let url = |event: String| {
            let event: Value = serde_json::from_str(&event).expect("JSON");
            let url = event["message"]["params"]["request"]["url"].as_str();
            url.map(str::to_owned)
        };
        let events = self.take_log("performance").into_iter();
        events.filter_map(url).collect()
    }

    fn take_log(&self, kind: &str) -> Vec<String> {
        let entries = self.post("se/log", json!({"type": kind}));
        let message = |entry: &Value| entry["message"].as_str().expect("text").to_owned();
        entries
            .as_array()
            .expect("a list")
            .iter()
            .map(message)
            .collect()
    }
}

impl Drop for Browser {
    /// Ends Chromium, which would outlive chromedriver.
    fn drop(&mut self) {
        let _ended = self.agent.delete(&self.url).call();
    }
}
