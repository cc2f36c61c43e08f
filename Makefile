# MyNode's commands. Each sets up what it needs in .venv first; `make` alone lists them.

BIN := .venv/bin
MYPY := $(BIN)/mypy
# Each worker begins with a stretch of neighbouring tests, so one of them runs the clusters, one after another.
# A spare worker fills their pauses.
PARALLEL := --numprocesses $(shell expr $$(getconf _NPROCESSORS_ONLN) + 1) --maxprocesses 8 --dist worksteal
# The quick tier. Every other test belongs to `make test-rest`, also one in a new directory.
QUICK := tests/unit tests/scripts tests/postgresql tests/test_lines.py tests/test_smoke.py tests/test_tidy.py
# These run a second time, on nodes with workers.
SESSIONS := cluster_identity loads_beside_others moved_state moving_locks notifications reserve row_versions seeing_locks sequences space tracing
# Drawn once for each call of make. `make soak SEED=7` repeats a run.
SEED := $(shell od -An -N3 -tu4 /dev/urandom | tr -d ' ')
PIP_INSTALL := $(BIN)/python -m pip install --quiet --disable-pip-version-check --constraint constraints.txt

.DEFAULT_GOAL := help
.PHONY: help cluster sql status bench versus failover test test-rest test-all lint unit soak metamorphic comparison isolation regression applications clients jepsen simulate planted torture package package-test format protos clean distclean

help: ## Show this list
	@awk -F ': .*## ' '/^[a-z-]+:.*## / { printf "  make %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

cluster: .venv/.runtime ## Start five nodes on 127.0.0.1:9601-9605 and their proxy on 9599, data under ./data; Ctrl-C stops them
	@exec $(BIN)/mynode cluster

sql: .venv/.runtime ## Open the SQL shell on that cluster
	@exec $(BIN)/mynode sql

status: .venv/.runtime ## Show every node of that cluster
	@exec $(BIN)/mynode status

bench: .venv/.runtime ## Measure writes and reads on that cluster, 10 seconds each
	@$(BIN)/mynode bench write --seconds 10
	@$(BIN)/mynode bench read --seconds 10

versus: .venv/.dev .venv/duckdb/.done ## Compare rates and TPC-H with PostgreSQL; needs its server, pgbench and sysbench
	@$(BIN)/python benches/postgres.py $(OPTIONS)
	@echo
	@$(BIN)/python benches/tpch.py

failover: .venv/.dev ## Measure what clients notice when a machine is lost; with HAProxy and Patroni if they are installed
	@$(BIN)/python benches/failover.py

# Without cached bytecode, each worker and each node that a test starts would compile hundreds of modules.
unit test-rest soak simulate: export PYTHONDONTWRITEBYTECODE :=

test: .venv/.dev ## Run lint, types and the quick tests
	@log=$$(mktemp); $(MAKE) --no-print-directory lint >$$log 2>&1 & lint=$$!; \
	$(MAKE) --no-print-directory unit; tests=$$?; \
	wait $$lint || { cat $$log; tests=1; }; rm $$log; exit $$tests

test-rest: .venv/.dev .venv-release/.done ## Run all other tests: clusters, simulations, a torture, the browser
	$(BIN)/pytest $(PARALLEL) --durations 10 $(PYTEST_FLAGS) $(addprefix --ignore=,$(QUICK))
	$(BIN)/pytest $(PARALLEL) --workers 2 $(PYTEST_FLAGS) $(SESSIONS:%=tests/integration/test_%.py)

test-all: test ## Run every test
	@$(MAKE) --no-print-directory test-rest

lint: .venv/.dev ## Check style, types and layers
	$(BIN)/ruff check
	$(BIN)/ruff format --check
	$(MYPY)
	$(BIN)/lint-imports

unit: .venv/.dev ## Run only the tests of `make test`
	@$(BIN)/python -m compileall -q -j 0 src
	$(BIN)/pytest $(PARALLEL) --durations 10 $(PYTEST_FLAGS) $(QUICK)

soak: .venv/.dev .venv-release/.done ## Run the long forms of all tests, with new seeds; takes hours
	MYNODE_LONG=1 MYNODE_SEED=$(SEED) $(BIN)/pytest $(PARALLEL) --hypothesis-seed $(SEED) $(PYTEST_FLAGS)
	@for round in 1 2 3 4 5; do \
	(set -x; $(BIN)/pytest $(PARALLEL) tests/integration tests/unit -m trio --schedule $(SEED)-$$round) || exit; done

metamorphic: .venv/.dev ## Check 100,000 random queries against one another; prints the seed
	@$(BIN)/python -m tests.support.metamorphic

comparison: .venv/.dev ## Compare 100,000 random statements each with sqlite3 and, if installed, PostgreSQL 18
	@$(BIN)/python -m tests.support.sqlite_comparison
	@$(BIN)/python -m tests.support.postgres_comparison
	@$(BIN)/python -m tests.support.subquery_comparison
	@$(BIN)/python -m tests.support.large_comparison
	@$(BIN)/python -m tests.support.postgres_workloads

isolation: .venv/.dev ## Run PostgreSQL's isolation specs on three nodes; SPECS=DIR names src/test/isolation of its source
	@$(BIN)/python -m tests.support.isolation_specs $(SPECS)

regression: .venv/.dev ## Compare PostgreSQL's regression files with PostgreSQL 18; FILES=DIR names src/test/regress/sql of its source
	@$(BIN)/python -m tests.support.regression_files $(FILES)

applications: .venv/.dev ## Run well-known programs on three nodes; installs them into .venv-applications
	@$(BIN)/python -m tests.applications.run

clients: .venv/.runtime ## Run the suites of PostgreSQL's clients against a node; installs them into .venv-clients
	@$(BIN)/python -m tests.clients.run

jepsen: OPTIONS ?= --proxy --workload counter --faults kill,pause,partition --time-limit 60
jepsen: ## Run a Jepsen test on this machine; OPTIONS chooses another, and jepsen/README.md says what it needs
	@cd jepsen && bin/local java -Djava.awt.headless=true -cp "$${CLASSPATH:?see jepsen/README.md}:src" \
	clojure.main -m jepsen.mynode test --local $(OPTIONS)

simulate: .venv/.runtime ## Run a cluster with faults in virtual time, with 140 new seeds; takes hours, or stops at the first that fails
	$(BIN)/mynode simulate --seed $(SEED) --runs 100
	$(BIN)/mynode simulate --seed $(SEED) --runs 20 --calm
	$(BIN)/mynode simulate --seed $(SEED) --runs 20 --mild

planted: .venv/.dev ## Plant bugs outside Raft, one at a time, and search the first seed that shows each
	@$(BIN)/python -m tests.property.test_planted_bugs

torture: .venv/.runtime ## Break five real nodes for ten minutes while clients work, and check what they saw
	$(BIN)/mynode torture --seconds 600 --seed $(SEED)

package: ## Build a Debian package and an archive that bring their own Python, in dist/; needs micromamba
	@tools/package/build

package-test: package ## Install both into a minimal Debian, and run a node; needs root and mmdebstrap
	@tools/package/test

format: .venv/.dev ## Format the code
	$(BIN)/ruff check --fix
	$(BIN)/ruff format

protos: .venv/.dev ## Generate the gRPC messages from protos/
	$(BIN)/python tools/generate_protos.py

clean: ## Remove the data of the cluster and all caches
	rm -rf data .pytest_cache .mypy_cache .ruff_cache .hypothesis .import_linter_cache

distclean: clean ## Remove the virtual environments too
	rm -rf .venv .venv-applications .venv-clients .venv-release

# The stamps say what is installed, so that a second start installs nothing: .runtime what a node needs, .dev what the
# tests need on top of it.
.venv/.pip: constraints.txt tools/venv
	@tools/venv
	@$(PIP_INSTALL) --upgrade pip
	@touch $@

.venv/.runtime: pyproject.toml .venv/.pip
	@echo "installing MyNode into .venv (once)"
	@$(PIP_INSTALL) --editable .
	@touch $@

.venv/.dev: pyproject.toml .venv/.pip
	@echo "installing MyNode and what the tests need into .venv (once)"
	@$(PIP_INSTALL) --no-compile --editable '.[dev]'
	@touch .venv/.runtime $@

# The shell must have the extension's version. DuckDB's Python module, which the extension asks for, is not needed.
.venv/duckdb/.done: | .venv/.pip
	@$(PIP_INSTALL) --no-deps --only-binary :all: --target .venv/duckdb duckdb-cli==1.5.5 duckdb-extension-tpch==1.5.5
	@touch $@

.venv-release/.done: tools/install_release | .venv/.pip
	@tools/install_release
