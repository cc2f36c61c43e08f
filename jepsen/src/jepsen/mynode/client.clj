(ns jepsen.mynode.client
  "A client that talks to one node, or to the proxy on its machine, by PostgreSQL's JDBC driver."
  (:require [clojure.string :as str]
            [jepsen [checker :as checker]
                    [client :as client]
                    [util :as util]]
            [next.jdbc :as jdbc]
            [next.jdbc.result-set :as rs])
  (:import (java.sql Connection SQLException)))

(def port 9601)
(def proxy-port 5432)

(defn connect
  "A connection to this node only, so that each node is tested."
  (^Connection [node] (connect node port "serializable"))
  (^Connection [node port level]
   (jdbc/get-connection {:dbtype "postgresql" :dbname "mynode" :host node :port port :user "mynode"
                         :connectTimeout 3 :socketTimeout 10
                         :options (str "-c default_transaction_isolation=" (str/replace level " " "\\ "))})))

(defn rows
  "Runs a statement and returns its rows."
  [conn & sql]
  (jdbc/execute! conn (vec sql) {:builder-fn rs/as-unqualified-lower-maps}))

(defn row [conn & sql] (first (apply rows conn sql)))

(defn changed
  "Runs a statement and returns how many rows it changed."
  [conn & sql]
  (:next.jdbc/update-count (jdbc/execute-one! conn (vec sql))))

(defn ok [op] (assoc op :type :ok))

(defn outcome
  "What an error says about an operation. SQLSTATE 40003, a lost connection and internal errors leave open whether it took
  effect, which does not matter for reads. After all other errors it certainly did not, and never will."
  [op ^SQLException e]
  (let [state (or (.getSQLState e) "")
        open? (and (not= :read (:f op)) (re-find #"^(40003|08|57P01|XX|$)" state) (not= "08001" state))]
    (assoc op :type (if open? :info :fail) :error [state (.getMessage e)])))

(def checker
  "Fails on errors that no fault, conflict or constraint of the workload (`:refusals`) explains. Refusing everything is
  consistent, too."
  (reify checker/Checker
    (check [_ test history _opts]
      (let [states (->> history (map :error) (filter vector?) (map first) (filter string?)
                        (remove (:refusals test #{}))
                        (remove #(re-find #"^(08|40|53|55L01|57)" %)))]
        {:valid? (empty? states) :unexpected (frequencies states)}))))

(defrecord SqlClient [node conn tables run]
  client/Client
  (open! [this _test node] (assoc this :node node :conn (atom nil)))
  (setup! [_ _test]
    (util/await-fn #(with-open [conn (connect node)] (run! (partial rows conn) tables))))
  (invoke! [_ test op]
    (try
      (when (or (nil? @conn) (.isClosed ^Connection @conn))
        (reset! conn (connect node (if (:proxy test) proxy-port port) (:level test "serializable"))))
      (try (run @conn test op)
           (catch SQLException e (outcome op e))
           (catch clojure.lang.ExceptionInfo e ; next.jdbc could not roll back either
             (outcome op (or (:handling (ex-data e)) (throw e)))))
      (catch SQLException e ; from `connect`: nothing was sent
        (Thread/sleep 1000) ; or the clients of dead nodes would use up most operations
        (assoc op :type :fail :error [:connect (.getMessage e)]))))
  (teardown! [_ _test])
  (close! [_ _test] (some-> ^Connection @conn .close)))

(defn client
  "A client that creates these tables, and calls `(run conn test op)`, which returns the completed operation.
  Its transactions run at the test's `:level`.

  All clients run the statements in `tables`, some of them at once."
  [tables run]
  (->SqlClient nil nil tables run))
