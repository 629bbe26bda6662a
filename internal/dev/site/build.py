"""Builds the manual into site/. Usage: build.py [SOURCE_URL], at the root of the repository.

The site has only docs/, so Zensical gets a copy in which each link that leaves docs/ leads below
SOURCE_URL. Without that address, such a link becomes its text and the file's path.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

DOCS = Path("docs")
CONFIG = Path("mkdocs.yml")
SITE = Path("site")
HERE = Path(__file__).parent
UPWARD_LINK = re.compile(r"\[(?P<text>[^\]]*)\]\((?P<file>\.\./[^)#]*)(?P<anchor>#[^)]*)?\)")
CODE_SPAN = re.compile(r"`[^`\n]+`")


def check_sidebar() -> None:
    listed = {DOCS / name for name in re.findall(r"(\S+\.md)$", CONFIG.read_text(), re.MULTILINE)}
    if differing := sorted(map(str, listed ^ set(DOCS.rglob("*.md")))):
        sys.exit(f"nav in {CONFIG} must list exactly the pages of {DOCS}/. Check: {', '.join(differing)}")


def with_source_links(page: Path, source_url: str) -> str:
    def rewrite(link: re.Match[str]) -> str:
        target = Path(os.path.normpath(page.parent / link["file"]))
        if not target.exists():
            sys.exit(f"{page} links to {link['file']}, which does not exist")
        if target.is_relative_to(DOCS):
            return link[0]
        if not source_url:
            return f"{link['text']} (`{target}` in the source)"
        return f"[{link['text']}]({source_url}/{target}{link['anchor'] or ''})"

    return UPWARD_LINK.sub(rewrite, page.read_text())


def with_plain_pipes(text: str) -> str:
    """In a table, GitHub needs a backslash before a pipe in code. Zensical would show it."""
    return "".join(
        CODE_SPAN.sub(lambda code: code[0].replace("\\|", "|"), line) if line.startswith("|") else line
        for line in text.splitlines(keepends=True)
    )


def replace_search() -> None:
    """Puts search.js, with its libraries and their licences, in the place of Zensical's worker."""
    (worker,) = SITE.glob("assets/javascripts/workers/search.*.js")
    modules = HERE / "node_modules"
    bundle = ["--bundle", "--minify", "--log-level=warning", f"--outfile={worker}"]
    subprocess.run([modules / ".bin/esbuild", HERE / "search.js", *bundle], check=True)
    shutil.copy(modules / "minisearch/LICENSE.txt", worker.with_name("minisearch.LICENSE"))
    shutil.copy(modules / "stemmer/license", worker.with_name("stemmer.LICENSE"))


def main(source_url: str = "") -> None:
    if source_url and not re.fullmatch(r"https?://[^\s()]+", source_url):
        sys.exit(f"SOURCE_URL is {source_url!r}: write it like https://HOST/OWNER/REPOSITORY/blob/TAG")
    check_sidebar()
    with tempfile.TemporaryDirectory() as stage:
        shutil.copy(CONFIG, stage)
        shutil.copytree(DOCS, stage / DOCS)
        for page in DOCS.rglob("*.md"):
            text = with_source_links(page, source_url.rstrip("/"))
            (stage / page).write_text(with_plain_pipes(text))
        if subprocess.run([sys.executable, "-m", "zensical", "build", "--strict"], cwd=stage).returncode:
            sys.exit(1)
        shutil.rmtree(SITE, ignore_errors=True)
        shutil.copytree(stage / SITE, SITE)
    replace_search()


if __name__ == "__main__":
    main(*sys.argv[1:])
