(ns jepsen.mynode.nemesis
  "Injects faults two at a time, and repairs them before the next two. With all of them at once there would hardly ever be a
  quorum, and so nothing to check."
  (:require [jepsen [checker :as checker]
                    [control :as c]
                    [db :as db]
                    [generator :as gen]
                    [nemesis :as nemesis]
                    [random :as rand]]
            [jepsen.control.util :as cu]
            [jepsen.mynode.client :refer [connect rows]]
            [jepsen.mynode.db :refer [address await-node configure! disk-size file mynode persist]]
            [jepsen.nemesis.combined :as combined])
  (:import (java.sql SQLException)))

(defn members!
  "Runs `mynode members`, and asks the nodes other than this one."
  [test node & args]
  (c/exec mynode :members args (map address (remove #{node} (:nodes test))) :--cluster-token-file (file node "token")))

(defn replace-node!
  "Finishes the removal of a node, and adds a new one with an empty disk and a new id in its place."
  [{{:keys [ids] :as db} :db :as test} node]
  (let [id (inc (apply max (vals @ids)))]
    (persist #(members! test node :remove (@ids node)))
    (db/kill! db test node)
    (c/exec :rm :-rf (file node "data/node"))
    (swap! ids assoc node id)
    (configure! test node id nil)
    (db/start! db test node)
    (persist #(try (members! test node :add (str id "=" (address node)))
                   (catch Exception e ; the answer to an earlier attempt may have been lost
                     (or (re-find #"is a member already" (ex-message e)) (throw e)))))))

(defn change-schema!
  "Runs these statements for each table, whose name replaces %s. Another fault may make them fail."
  [node & statements]
  (try (with-open [conn (connect node)]
         (doseq [table (rows conn "SELECT table_name FROM information_schema.tables WHERE table_schema = 'public'")
                 statement statements]
           (rows conn (format statement (:table_name table))))
         :changed)
       (catch SQLException e [:failed (ex-message e)])))

(defn actions
  "What Jepsen has no nemesis for, as functions of the test and a node. Its own clock nemesis would set the clock of the whole
  machine, and its packet nemesis needs netem, which many kernels lack."
  []
  (let [leaving (atom nil)]
    {:skew-clock (fn [_ node]
                   (doto (str (rand/nth ["+" "-"]) (rand/nth [1 30 3600 100000])) (cu/write-file! (file node "clock"))))
     :reset-clock (fn [_ node] (cu/write-file! "+0" (file node "clock")))
     :lose-packets (fn [_ _] (c/exec :iptables :-t :mangle :-A :INPUT :-m :statistic :--mode :random :--probability 0.2
                                     :-j :DROP))
     :keep-packets (fn [_ _] (c/exec :iptables :-t :mangle :-F))
     ; The write is bounded, and must fail: otherwise the node is not on its own small file system.
     :fill-disk (fn [_ node] (c/exec :sh :-c (str "! head -c " disk-size " /dev/zero > " (file node "data/ballast"))))
     :free-disk (fn [_ node] (c/exec :rm :-f (file node "data/ballast")))
     :add-column (fn [_ node] (change-schema! node "ALTER TABLE %s ADD COLUMN IF NOT EXISTS extra INT DEFAULT 7"
                                              "CREATE INDEX ON %s (extra)"))
     :drop-column (fn [_ node] (change-schema! node "ALTER TABLE %s DROP COLUMN IF EXISTS extra"))
     :remove-node (fn [test node]
                    (reset! leaving node)
                    (try (members! test node :remove (@(:ids (:db test)) node))
                         (catch Exception e [:failed (:err (ex-data e))])))
     :replace-node (fn [test node]
                     (when (= node @leaving)
                       (reset! leaving nil)
                       (replace-node! test node)))
     :await (fn [_ node] (await-node node) :serving)}))

(defrecord OnNodes [actions]
  nemesis/Reflection
  (fs [_] (set (keys actions)))
  nemesis/Nemesis
  (setup! [this _test] this)
  (invoke! [_ test {:keys [f value] :as op}]
    (assoc op :value (c/on-nodes test (combined/db-nodes test (:db test) value) (actions f))))
  (teardown! [_ _test]))

(def faults
  "How each fault starts, on which nodes, and how it stops. They are repaired in this order: the last two need a quorum."
  (array-map
    :pause {:start :pause :targets [:primaries :minority] :stop :resume}
    :kill {:start :kill :targets [:primaries :minority :all] :stop :start}
    :partition {:start :start-partition :targets [:primaries :one :majority :majorities-ring :bridge :one-way]
                :stop :stop-partition}
    :packet {:start :lose-packets :targets [:primaries :minority :all] :stop :keep-packets}
    :clock {:start :skew-clock :targets [:primaries :minority] :stop :reset-clock}
    :disk {:start :fill-disk :targets [:primaries :minority] :stop :free-disk}
    :membership {:start :remove-node :targets [:one] :stop :replace-node}
    :schema {:start :add-column :targets [:one] :stop :drop-column :stop-on :one}))

(defn- op [f value] {:type :info :f f :value value})

(defn- start [nodes fault]
  (let [target (rand/nth (:targets (faults fault)))]
    (op (:start (faults fault))
        (case target
          :bridge (nemesis/bridge (rand/shuffle nodes))
          :one-way (into {} (for [node nodes] [node #{(rand/nth (vec (remove #{node} nodes)))}]))
          target))))

(defn- repair [names]
  (concat (for [[fault {:keys [stop stop-on]}] faults :when (some #{fault} names)] (op stop (or stop-on :all)))
          [(op :await :all)]))

(def checker
  "Fails if the nemesis crashed: a fault was not injected, or a node did not serve again after the repair."
  (reify checker/Checker
    (check [_ _test history _opts]
      (let [crashed (filter #(and (= :nemesis (:process %)) (:exception %)) history)]
        {:valid? (empty? crashed) :crashed (map (juxt :f :error) crashed)}))))

(defn package
  "The nemesis, its generators, and how to plot it."
  [db {names :faults interval :nemesis-interval nodes :nodes}]
  {:nemesis (nemesis/compose [(combined/db-nemesis db) (combined/partition-nemesis db) (->OnNodes (actions))])
   :generator (when (seq names)
                (for [round (repeatedly #(rand/shuffle names))
                      pair (partition-all 2 round)]
                  [(for [fault pair] [(gen/sleep interval) (start nodes fault)])
                   (gen/sleep interval)
                   (repair pair)]))
   :final-generator (repair names)
   :perf (set (for [[fault {:keys [start stop]}] faults] {:name (name fault) :start #{start} :stop #{stop}}))})
