"""A visit to the console's page: `python -m tests.support.page_visit URL [DIRECTORY]`. Screenshots go there.

It is a process of its own, because Playwright's blocking API runs an event loop of its own.
"""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

from playwright.sync_api import Page, expect, sync_playwright

CHROMIUM = shutil.which("chromium")
WITHOUT_GPU = ("--disable-gpu", "--disable-software-rasterizer")
"""On a machine without one, Chromium would emulate it."""
TIMEOUT_MS = 60_000
SIZES = ((360, 740), (820, 1100), (1280, 800))


def visit(url: str, pictures: Path | None) -> None:
    expect.set_options(timeout=TIMEOUT_MS)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=WITHOUT_GPU)
        page = browser.new_page(reduced_motion="reduce")
        page.set_default_timeout(TIMEOUT_MS)
        problems: list[object] = []
        page.on("pageerror", problems.append)
        page.on("request", lambda request: None if request.url.startswith(url) else problems.append(request.url))
        page.goto(url)
        run_statements(page)
        kill_the_leader(page)
        look(page, "cluster", pictures)
        see_the_overview(page)
        look(page, "overview", pictures)
        take_a_lesson(page)
        look(page, "lesson", pictures)
        browser.close()
        assert problems == []


def look(page: Page, name: str, pictures: Path | None) -> None:
    """Show the page at three sizes. Nothing may stick out, and the middle one must be dark."""
    for place, (width, height) in enumerate(SIZES):
        page.emulate_media(color_scheme="dark" if place == 1 else "light")
        page.set_viewport_size({"width": width, "height": height})
        assert page.evaluate("document.documentElement.scrollWidth") <= width, f"{name} is wider than {width} pixels"
        if pictures is not None:
            page.screenshot(path=pictures / f"{name}-{width}.png", full_page=True)
        ground = "rgb(19, 21, 27)" if place == 1 else "rgb(247, 247, 244)"
        expect(page.locator("body")).to_have_css("background-color", ground)


def see_the_overview(page: Page) -> None:
    page.get_by_label("SQL statements").fill("SELECT 'hello' AS greeting")
    page.keyboard.press("Control+Enter")
    expect(page.locator("article").first.locator("td")).to_have_text("hello")
    page.get_by_role("link", name="Overview").click()
    expect(page.locator("#nodes tbody tr")).to_have_count(3)
    expect(page.locator("#tables td").first).to_have_text("t")
    expect(page.locator("#slow")).to_contain_text("SELECT $1 AS greeting")
    expect(page.locator("#sessions")).to_contain_text("SHOW TRACE")
    expect(page.locator("#waits")).to_have_text("None.")


def run_statements(page: Page) -> None:
    expect(page.get_by_role("status")).to_contain_text("3 of 3 nodes are up")
    page.get_by_label("SQL statements").fill("CREATE TABLE t (id INTEGER PRIMARY KEY); INSERT INTO t VALUES (7)")
    page.get_by_role("button", name="Run").click()
    way = page.locator("article li", has_text="committed").last
    expect(way).to_contain_text("a majority has the entry on disk")
    expect(way.get_by_role("link")).to_have_attribute("href", "/architecture/raft.md")
    page.get_by_label("SQL statements").fill("SELECT * FROM t; SELECT * FROM missing")
    page.get_by_role("button", name="Run").click()
    expect(page.locator("article").first.locator("td")).to_have_text("7")
    expect(page.locator("article").first.locator("pre.error")).to_contain_text('relation "missing" does not exist')


def kill_the_leader(page: Page) -> None:
    leader = page.locator(".node.leader")
    killed = leader.get_attribute("data-key")
    leader.press("Enter")
    page.get_by_role("button", name="Kill", exact=True).click()
    expect(page.locator(f'.node.leader:not([data-key="{killed}"])')).to_be_visible()
    expect(page.get_by_role("status")).to_contain_text("2 of 3 nodes are up")
    expect(page.locator("#journal")).to_contain_text(f"Node {killed} does not answer")
    page.get_by_role("button", name="Heal everything").click()
    expect(page.get_by_role("status")).to_contain_text("3 of 3 nodes are up")


def take_a_lesson(page: Page) -> None:
    page.get_by_role("link", name="Lessons").click()
    page.get_by_role("link", name="A split vote").click()
    expect(page.get_by_role("heading", name="Two at the same time")).to_be_visible()
    page.get_by_role("button", name="Next").click()
    expect(page.get_by_role("heading", name="Two votes each")).to_be_visible()
    expect(page.locator("#lessons .node.candidate")).to_have_count(2)
    page.keyboard.press("ArrowLeft")
    expect(page.get_by_role("heading", name="Two at the same time")).to_be_visible()


if __name__ == "__main__":
    visit(sys.argv[1], Path(sys.argv[2]) if sys.argv[2:] else None)
