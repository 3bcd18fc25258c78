//! The web page of a node, in a real browser. `KRAFTD_SCREENSHOTS` names a folder for pictures of it.

use std::{env, fs, io::Write, path::Path, thread, time::Duration};

use kraftd::protocol::api::Request;
use serde_json::json;
use testing::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Settings},
    process::{free_port, wait_for},
    requests,
};

use super::browser::{Browser, ENTER, TAB};

/// The page shows the path of the node's file, which has this in it.
const MARKUP: &str = "<img src=x onerror=alert(1)>";
/// Longer than the page waits between two updates.
const UPDATE: Duration = Duration::from_secs(3);
/// The narrowest phones.
const PHONE_WIDTH: u32 = 320;

#[test]
#[ignore = "needs Chromium"]
fn the_page_works_in_a_browser() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut settings = Settings::new(Kind::Kraftd, 3, 0).with("broker.session.timeout.ms=3600000");
    settings.parent = folder.path().join(MARKUP);
    fs::create_dir(&settings.parent).expect("creates");
    let mut cluster = Cluster::format(&settings);
    let ports = [(); 3].map(|()| free_port());
    for (node, port) in cluster.controllers.iter().zip(ports) {
        let file = fs::File::options().append(true).open(node.properties());
        writeln!(
            file.expect("opens"),
            "kraftd.http.listener=127.0.0.1:{port}"
        )
        .expect("writes");
    }
    let browser = Browser::start();
    cluster.start_nodes();
    let leader = cluster.wait_for_leader(ELECTION_TIMEOUT).index;
    let site = format!("http://127.0.0.1:{}/", ports[leader]);
    browser.set_screen(1200, 600, false);
    browser.open(&site);

    browser.wait_for_text("#headline.warning", "No broker is registered");
    cluster.fake_broker(101);
    let _fetching = cluster.keep_fetching(&[101]);
    shows_a_healthy_quorum(&browser, leader + 1);
    works_with_a_keyboard(&browser);
    let [first, second] = [1, 2].map(|step| (leader + step) % 3);
    cluster.controllers[first].kill();
    shows_a_node_that_is_down(&browser, first + 1);
    fits_a_phone(&browser);
    cluster.controllers[second].kill();
    browser.set_screen(1200, 600, false);
    browser.set_colours("dark");
    browser.wait_for_text("#headline.critical", "No leader can be elected");
    screenshot(&browser, "no-leader");
    shows_markup_as_text(&browser);

    assert_eq!(browser.take_console(), Vec::<String>::new());
    let mut requests = browser.take_requests();
    // The empty page with which the browser starts, and the icon, are no requests to a server.
    requests.retain(|url| !url.starts_with("data:"));
    requests.sort();
    requests.dedup();
    assert_eq!(requests, [site.clone(), site + "status.json"]);
    println!("ok: nothing in the console, and no requests but {requests:?}");

    cluster.controllers[leader].kill();
    browser.wait_for_text("#headline", "This node has not responded since");
    println!("ok: {:?}", browser.text("#headline"));
}

#[test]
#[ignore = "needs Chromium"]
fn the_page_shows_brokers_partitions_and_moves() {
    let port = free_port();
    let settings = Settings::new(Kind::Kraftd, 1, 0).with("broker.session.timeout.ms=3600000");
    let cluster = Cluster::start(&settings.with(&format!("kraftd.http.listener=127.0.0.1:{port}")));
    let epochs = [101, 102, 103].map(|id| cluster.fake_broker(id));
    let _fetching = cluster.keep_fetching(&[101, 102, 103]);
    let send = |version, request: Request| cluster.ask_leader(version, &request, |_| true);
    let topics = vec![
        requests::assigned("orders", &[&[101, 102][..]; 7]),
        requests::assigned("scratch", &[&[102]]),
        requests::assigned(&"a".repeat(240), &[&[102, 103]]),
    ];
    send(7, requests::create(topics, false));
    send(
        1,
        requests::alter(
            (requests::BROKER, "101"),
            &[("kraftd.drain", requests::SET, Some("running"))],
            false,
        ),
    );
    let browser = Browser::start();
    browser.set_screen(1200, 600, false);
    browser.open(&format!("http://127.0.0.1:{port}/"));
    browser.wait_for_text(
        "#move-text",
        "0 of 7 moves done, 5 under way. The throttle is 50 MB/s",
    );
    assert_eq!(browser.text("#moves-title"), "Draining broker 101");
    assert!(browser.text("#brokers").contains("active, draining"));

    send(
        1,
        requests::heartbeat((102, epochs[1]), i64::MAX, true, false).into(),
    );
    browser.wait_for_text("#headline.critical", "1 partition has no leader");
    let shares = "return [...document.querySelectorAll('#brokers [data-title=Replicas], #brokers [data-title=Leaders]')]
                  .map((it) => it.innerText).join()";
    wait_for("the shares of the brokers", 2 * UPDATE, || {
        let shown = browser.run(shares);
        (shown == "7,7,9,0,6,1")
            .then_some(())
            .ok_or(shown.to_string())
    });
    assert!(browser.text("#partitions").starts_with("scratch-0"));
    assert!(
        browser
            .text("#findings")
            .contains("This loses all messages of scratch-0")
    );
    // The long name of a topic does not squeeze the other columns.
    let tallest = "return Math.max(...[...document.querySelectorAll('#partitions .state')].map((it) => it.offsetHeight))";
    assert_eq!(browser.run(tallest), 24);
    screenshot(&browser, "offline");
    browser.set_screen(PHONE_WIDTH, 640, true);
    assert_no_sideways_scrolling(&browser);
    screenshot(&browser, "offline-phone");

    // Now the broker could be drained.
    send(5, requests::delete_by_name(&["scratch"]));
    browser.wait_for_text("#findings", "kraftd broker drain 102");
    assert_no_sideways_scrolling(&browser);
    copies_a_command(&browser);
}

fn shows_a_healthy_quorum(browser: &Browser, leader: usize) {
    let headline = "Healthy\n3 of 3 voters available, 2 needed.";
    browser.wait_for_text("#headline.healthy", headline);
    assert!(browser.text("#spare").ends_with("1 voter may still fail."));
    assert_eq!(browser.text("#findings"), "");
    let states = browser.run(
        "return [...document.querySelectorAll('#voters .state')].map(it => it.innerText).sort()",
    );
    assert_eq!(states, json!(["follower", "follower", "leader"]));
    browser.wait_for_text("#latency-text", "Latest median");
    assert_eq!(
        browser.run("return document.querySelector('#latency .median').checkVisibility()"),
        true
    );
    assert_eq!(browser.text("#leaders td"), leader.to_string());
    let rounded = browser.run("return [470, 9_960, 99_600, 999_600].map(duration)");
    assert_eq!(rounded, json!(["0.47 ms", "10 ms", "100 ms", "1.0 s"]));
    screenshot(browser, "healthy");
    println!("ok: {headline:?}");
}

fn works_with_a_keyboard(browser: &Browser) {
    let tab = || {
        browser.press(TAB);
        assert_eq!(
            browser.run("return getComputedStyle(document.activeElement).outlineStyle"),
            "solid"
        );
        browser.text(":focus")
    };
    assert_eq!(tab(), "Pause");
    browser.press(ENTER);
    let paused = browser.text("body");
    thread::sleep(UPDATE);
    assert_eq!(browser.text("body"), paused);
    assert_eq!(browser.text(":focus"), "Resume");
    browser.press(" ");
    browser.wait_for_text("#updated", "Updated");
    // An update has not taken the focus away.
    let links = [(); 4].map(|()| tab());
    assert_eq!(
        links,
        ["Metrics", "Health", "Readiness", "This page as JSON"]
    );
    browser.run("document.activeElement.blur(); scrollTo(0, 0)");
    println!("ok: keys pause and resume the page, and reach {links:?}");
}

fn shows_a_node_that_is_down(browser: &Browser, id: usize) {
    browser.wait_for_text("#headline.warning", "2 of 3");
    assert!(browser.text("#spare").ends_with("No voter may fail."));
    browser.wait_for_text("#voters .bad", "connection refused");
    let [what, remedy] = [".what", ".steps"].map(|it| browser.text(it));
    assert!(what.starts_with(&format!("Controller {id} ")), "{what}");
    assert!(remedy.to_lowercase().contains("start"), "{remedy}");
    screenshot(browser, "one-node-down");
    println!("ok: {what} {remedy}");
}

fn copies_a_command(browser: &Browser) {
    browser.run(
        "document.addEventListener('copy', () => window.copied = getSelection().toString());
         document.querySelector('.copied button').focus()",
    );
    // An update must not take the focus away.
    thread::sleep(UPDATE);
    browser.press(ENTER);
    assert_eq!(browser.text(":focus"), "Copied");
    let command = browser.text(".copied code");
    assert!(command.starts_with("kraftd "), "{command}");
    assert_eq!(browser.run("return window.copied"), command);
}

fn fits_a_phone(browser: &Browser) {
    browser.set_screen(PHONE_WIDTH, 640, true);
    assert_no_sideways_scrolling(browser);
    // The chart is drawn anew, so that its labels keep their size.
    let scale = "return Math.round(100 * document.getElementById('latency').getScreenCTM().a)";
    wait_for("a chart of this width", UPDATE, || {
        let percent = browser.run(scale);
        (percent == 100).then_some(()).ok_or(percent.to_string())
    });
    screenshot(browser, "phone");
    println!("ok: no sideways scrolling at {PHONE_WIDTH} pixels");
}

#[track_caller]
fn assert_no_sideways_scrolling(browser: &Browser) {
    assert_eq!(
        browser.run("return document.documentElement.scrollWidth"),
        PHONE_WIDTH
    );
}

/// Other nodes choose some of the texts. So this also puts markup and a long word into every text of the data.
fn shows_markup_as_text(browser: &Browser) {
    assert!(browser.text("#node").contains(MARKUP));
    let hostile = format!("{MARKUP}`{MARKUP}`{}", "w".repeat(200));
    browser.run(&format!(
        "const original = fetch;
         window.fetch = async (...request) => {{
           const text = await (await original(...request)).text();
           const data = JSON.parse(text, (_, value) => typeof value === 'string' ? {} : value);
           return new Response(JSON.stringify(data));
         }}",
        json!(hostile)
    ));
    for selector in ["#cluster", "#findings", "#voters"] {
        browser.wait_for_text(selector, "wwwwwwww");
        assert!(browser.text(selector).contains(MARKUP));
    }
    assert_eq!(browser.run("return document.images.length"), 0);
    browser.set_screen(PHONE_WIDTH, 640, true);
    assert_no_sideways_scrolling(browser);
    println!("ok: {MARKUP} stays text");
}

fn screenshot(browser: &Browser, name: &str) {
    if let Some(folder) = env::var_os("KRAFTD_SCREENSHOTS") {
        fs::create_dir_all(&folder).expect("creates");
        browser.save_screenshot(&Path::new(&folder).join(format!("{name}.png")));
    }
}
