(ns jepsen.mynode.db
  "Installs a wheel of MyNode on each node, and starts, pauses and kills its process."
  (:require [clojure.java.io :as io]
            [clojure.string :as str]
            [jepsen [control :as c]
                    [db :as db]
                    [util :as util]]
            [jepsen.control.util :as cu]
            [jepsen.mynode.client :refer [connect port proxy-port rows]]))

(def root "/opt/mynode-jepsen")
(def disk-size "32M")
(def venv (str root "/venv"))
(def mynode (str venv "/bin/mynode"))

(defn home
  "A node's directory. Nodes can share a file system, as network namespaces do."
  [node]
  (str root "/" node))

(defn file [node name] (str (home node) "/" name))

(defn address [node] (str node ":" port))

(defn install!
  "Installs the wheel, unless bin/local has done it."
  [wheel]
  (when-not (cu/exists? (str venv "/done"))
    (let [target (str root "/" (last (str/split wheel #"/")))]
      (c/exec :mkdir :-p root)
      (c/upload wheel target)
      (c/exec :python3.15 :-m :venv venv)
      (c/exec (str venv "/bin/pip") :install :--quiet target)
      (c/exec :touch (str venv "/done")))))

(defn configure!
  "Writes the node's settings. A node without `members` joins the others."
  [test node id members]
  (cu/write-file!
    (str/join "\n" [(str "node_id = " id)
                    "cluster_id = \"jepsen\""
                    (str "listen = \"0.0.0.0:" port "\"")
                    (str "advertise = \"" (address node) "\"")
                    "insecure = true"
                    (str "data_dir = \"" (file node "data/node") "\"")
                    (str "cluster_token_file = \"" (file node "token") "\"")
                    "checkpoint_entries = 100"
                    "log_segment_bytes = 8192"
                    (if members
                      (str "members = {" (str/join ", " (for [[id node] members] (str id " = \"" (address node) "\""))) "}")
                      (str "join = [" (str/join ", " (for [n (:nodes test) :when (not= n node)] (pr-str (address n)))) "]"))])
    (file node "node.toml")))

(defn signal!
  "Sends a signal to the node's process, if it runs."
  [node signal & options]
  (c/exec :start-stop-daemon :--stop :--oknodo :--name :mynode :--pidfile (file node "pid") :--signal signal options))

(defn start-proxy!
  "Starts a proxy on the node's machine, as if an application ran there. It is cut off with that machine, but outlives the node."
  [test node]
  (cu/start-daemon! {:chdir (home node) :logfile (file node "proxy.log") :pidfile (file node "proxy.pid") :match-executable? false}
                    mynode :proxy :--listen (str "0.0.0.0:" proxy-port) :--insecure (map address (:nodes test))))

(defn proxy-files
  "The proxy's log, and its metrics, which count the sessions that have moved and the transactions that were replayed."
  [node]
  (util/meh (cu/write-file! (slurp (str "http://" node ":" proxy-port "/metrics")) (file node "proxy.metrics")))
  {(file node "proxy.log") "proxy.log" (file node "proxy.metrics") "proxy.metrics"})

(defn persist
  "Calls `f` until it does not throw, for up to three minutes."
  [f]
  (util/await-fn f {:timeout 180000 :log-interval 20000}))

(defn await-node
  "Waits until the node answers a query that needs a quorum."
  [node]
  (persist #(with-open [conn (connect node)] (rows conn "SELECT count(*) FROM pg_namespace"))))

(defn leader? [node]
  (try (let [request (doto (.openConnection (io/as-url (str "http://" (address node) "/metrics")))
                       (.setConnectTimeout 2000)
                       (.setReadTimeout 2000))]
         (re-find #"(?m)^mynode_raft_is_leader\S* 1" (slurp (.getInputStream request))))
       (catch java.io.IOException _ false)))

(defrecord MyNode [ids]
  ; `ids` is an atom with the id of each node: a node that was replaced gets another one.
  db/DB
  (setup! [this test node]
    (install! (:wheel test))
    (c/exec :mkdir :-p (file node "data"))
    ; A file system of its own, so that the nemesis can fill it.
    (c/exec :mount :-t :tmpfs :-o (str "size=" disk-size) :tmpfs (file node "data"))
    (cu/write-file! "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08" (file node "token"))
    (c/exec :chmod "600" (file node "token"))
    (cu/write-file! "+0" (file node "clock"))
    (configure! test node (@ids node) (into (sorted-map) (map (juxt val key)) @ids))
    (db/start! this test node)
    (await-node node)
    (when (:proxy test)
      (start-proxy! test node)
      (persist #(.close (connect node proxy-port "serializable")))))
  (teardown! [this test node]
    (c/exec :start-stop-daemon :--stop :--oknodo :--name :mynode :--pidfile (file node "proxy.pid") :--signal "KILL")
    (db/kill! this test node)
    (util/meh (c/exec :umount (file node "data")))
    (c/exec :rm :-rf (home node)))

  db/Kill
  (start! [_ _test node]
    (cu/start-daemon! {:chdir (home node)
                       :logfile (file node "log")
                       :pidfile (file node "pid")
                       :match-executable? false
                       ; Only this process sees the wrong time; its monotonic clock is right.
                       :env {:LD_PRELOAD (c/exec :ls (c/lit "/usr/lib/*/faketime/libfaketimeMT.so.1"))
                             :FAKETIME_TIMESTAMP_FILE (file node "clock")
                             :FAKETIME_CACHE_DURATION "1"
                             :FAKETIME_FORCE_MONOTONIC_FIX "0" ; or threads spin for Python's GIL
                             :FAKETIME_DONT_FAKE_MONOTONIC "1"}}
                      mynode :node :--config (file node "node.toml")))
  (kill! [_ _test node] (signal! node "KILL" :--retry 30))

  db/Pause
  (pause! [_ _test node] (signal! node "STOP"))
  (resume! [_ _test node] (signal! node "CONT"))

  db/Primary
  (setup-primary! [_ _test _node])
  (primaries [_ {:keys [nodes]}] (or (seq (filter leader? nodes)) (take 1 nodes)))

  db/LogFiles
  (log-files [_ test node] (merge {(file node "log") "node.log"} (when (:proxy test) (proxy-files node)))))

(defn db [nodes] (->MyNode (atom (zipmap nodes (rest (range))))))
