# `make docs` builds the site. scripts/mkdocs_hooks.py adds the navigation from docs/README.md and checks the links.
site_name: Nixie
site_dir: build-docs
use_directory_urls: false  # pages also open without a web server
hooks:
  - scripts/mkdocs_hooks.py
theme:
  name: material
  font: false  # it would load fonts from the network
  features:
    - navigation.tabs
    - search.highlight
markdown_extensions:
  - toc:
      permalink: true
  - pymdownx.highlight
  - pymdownx.superfences
