(ns jepsen.mynode
  "The tests' command line: `lein run test --workload append --faults kill,partition`."
  (:require [clojure.string :as str]
            [jepsen [checker :as checker]
                    [cli :as cli]
                    [generator :as gen]
                    [tests :as tests]]
            [jepsen.mynode.client :as client]
            [jepsen.mynode.db :as db]
            [jepsen.mynode.namespaces :as namespaces]
            [jepsen.mynode.nemesis :as nemesis]
            [jepsen.mynode.workload :refer [workloads]]))

(def faults (keys nemesis/faults))

(defn- internal-errors [log] (checker/log-file-pattern #"internal error|Traceback" log))

(defn mynode-test
  "The test that these options describe."
  [{:keys [workload rate time-limit nodes local] :as opts}]
  (let [db (db/db nodes)
        {:keys [generator final-generator checker client] :as work} ((workloads workload) opts)
        nemesis (nemesis/package db opts)]
    (merge tests/noop-test
           (dissoc work :generator :final-generator :checker :client :wrap-generator)
           opts
           (when local {:remote namespaces/remote})
           {:name (str "mynode " (name workload) " " (str/join "," (map name (:faults opts))))
            :concurrency (max (:concurrency opts) (* 2 (count nodes))) ; the register workload needs two on each node
            :db db
            :client client
            :nemesis (:nemesis nemesis)
            :plot {:nemeses (:perf nemesis)}
            :checker (checker/compose {:workload checker
                                       :stats (checker/stats)
                                       :errors (checker/unhandled-exceptions)
                                       :sqlstates client/checker
                                       :nemesis nemesis/checker
                                       :perf (checker/perf)
                                       :internal-errors (internal-errors "node.log")
                                       :proxy-errors (if (:proxy opts) (internal-errors "proxy.log") (checker/unbridled-optimism))})
            :generator (gen/phases
                         (->> generator
                              (gen/stagger (/ rate))
                              (gen/nemesis (:generator nemesis))
                              (gen/time-limit time-limit))
                         (gen/log "Repairing all faults")
                         (gen/nemesis (:final-generator nemesis))
                         (gen/clients final-generator))})))

(defn- keywords [text] (mapv keyword (remove str/blank? (str/split text #","))))

(def options
  [[nil "--faults NAMES" (str "Faults to inject, of " (str/join ", " (map name faults)) "; or none.")
    :default [:kill :partition]
    :parse-fn #(case % "none" [] "all" faults (keywords %))
    :validate [(partial every? (set faults)) (str "must be of " (str/join "," (map name faults)))]]
   [nil "--local" "The nodes are network namespaces of this machine; see bin/local."]
   [nil "--nemesis-interval SECONDS" "Time between two faults." :default 5 :parse-fn parse-long]
   [nil "--proxy" "Clients connect through `mynode proxy`, which runs on each machine."]
   [nil "--rate HZ" "Operations a second." :default 100 :parse-fn parse-long]
   [nil "--wheel FILE" "The wheel of MyNode to install, without --local; `pip wheel --no-deps .` builds it."]])

(def workload-option
  ["-w" "--workload NAME" (str "One of " (str/join ", " (map name (keys workloads))))
   :parse-fn keyword
   :validate [workloads "no such workload"]])

(defn -main [& args]
  (cli/run! (merge (cli/single-test-cmd
                     {:test-fn mynode-test
                      :opt-spec (conj options (conj workload-option :missing "--workload is required"))})
                   (cli/test-all-cmd
                     {:tests-fn (fn [{:keys [workload] :as opts}]
                                  (for [name (if workload [workload] (keys workloads))]
                                    (mynode-test (assoc opts :workload name))))
                      :opt-spec (conj options workload-option)})
                   (cli/serve-cmd))
            args))
