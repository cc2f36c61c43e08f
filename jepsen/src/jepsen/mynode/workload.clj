(ns jepsen.mynode.workload
  "What the clients do, and what must be true of their history. Each workload is a map with a client, a generator and a
  checker."
  (:require [clojure.string :as str]
            [jepsen [checker :as checker]
                    [generator :as gen]
                    [independent :as independent]]
            [jepsen.mynode.client :refer [changed client ok row rows]]
            [jepsen.mynode.locks :as locks]
            [jepsen.tests [adya :as adya]
                          [bank :as bank]
                          [linearizable-register :as register]
                          [long-fork :as long-fork]]
            [jepsen.tests.cycle [append :as append]
                                [wr :as wr]]
            [next.jdbc :as jdbc]))

(defn in-transaction
  "Calls `(f conn)` in a transaction, or without one if `alone?`. A statement by itself is retried by MyNode."
  [conn alone? f]
  (if alone? (f conn) (jdbc/with-transaction [tx conn] (f tx))))

;; Transactions of reads, writes and appends

(defn micro-op
  "Runs one part of a transaction, such as [:append 3 7], and returns it with the value that it read."
  [conn [f k v]]
  (let [put #(rows conn (str "INSERT INTO " %1 " VALUES (?, ?) ON CONFLICT (k) DO UPDATE SET v = " %2) k v)]
    (case f
      :append (put "list" "list.v || ',' || excluded.v")
      :w (put "register" "excluded.v")
      :r nil)
    [f k v]))

(defn transactions
  "A client for operations whose value is a list of micro-operations. `read` returns the value of a key."
  [table read]
  (client [table]
          (fn [conn _test {:keys [value] :as op}]
            (let [run (fn [conn]
                        (mapv (fn [[f k :as part]] (if (= f :r) [f k (read conn k)] (micro-op conn part))) value))]
              (ok (assoc op :value (in-transaction conn (= 1 (count value)) run)))))))

(defn list-append
  "Transactions that read lists and append to them. Elle infers the order of transactions and looks for the cycles that
  `model` forbids. Each read ends with one of `clauses`."
  [level model clauses _opts]
  (assoc (append/test {:key-count 8 :max-txn-length 4 :max-writes-per-key 128 :consistency-models [model]})
         :level level
         :client (transactions "CREATE TABLE IF NOT EXISTS list (k INT PRIMARY KEY, v TEXT)"
                               (fn [conn k]
                                 (when-let [{v :v} (row conn (str "SELECT v FROM list WHERE k = ? " (rand-nth clauses)) k)]
                                   (mapv parse-long (str/split v #",")))))))

(defn registers []
  (transactions "CREATE TABLE IF NOT EXISTS register (k INT PRIMARY KEY, v INT)"
                (fn [conn k] (:v (row conn "SELECT v FROM register WHERE k = ?" k)))))

(defn rw-register
  "As `list-append`, with registers. They show less of the order, but overwrite, as most applications do."
  [_opts]
  ; Not :linearizable-keys?, with which Elle 0.2.6 reports cycles that are not in the history.
  (assoc (wr/test {:key-count 8 :max-txn-length 4 :max-writes-per-key 64 :wfr-keys? true
                   :consistency-models [:strict-serializable]})
         :client (registers)))

(defn fork
  "Two reads that see two writes in opposite orders."
  [_opts]
  (assoc (long-fork/workload 3) :client (registers)))

;; Single statements

(defn linearizable
  "Reads, writes and compare-and-set of single rows, checked by Knossos."
  [opts]
  (assoc (register/test {:nodes (:nodes opts) :per-key-limit 100})
         :client
         (client ["CREATE TABLE IF NOT EXISTS cell (k INT PRIMARY KEY, v INT)"]
                 (fn [conn _test {:keys [f] [k v] :value :as op}]
                   (case f
                     :read (ok (assoc op :value (independent/tuple k (:v (row conn "SELECT v FROM cell WHERE k = ?" k)))))
                     :write (do (rows conn "INSERT INTO cell VALUES (?, ?) ON CONFLICT (k) DO UPDATE SET v = ?" k v v)
                                (ok op))
                     :cas (let [[old new] v
                                n (changed conn "UPDATE cell SET v = ? WHERE k = ? AND v = ?" new k old)]
                            (assoc op :type (if (= 1 n) :ok :fail))))))))

(defn elements
  "Adds rows and reads the whole table: no acknowledged row may ever be missing from a later read."
  [_opts]
  {:client (client ["CREATE TABLE IF NOT EXISTS element (v INT PRIMARY KEY)"]
                   (fn [conn _test {:keys [f value] :as op}]
                     (case f
                       :add (do (rows conn "INSERT INTO element VALUES (?)" value) (ok op))
                       :read (ok (assoc op :value (into #{} (map :v) (rows conn "SELECT v FROM element")))))))
   :generator (gen/any (map (fn [v] {:f :add :value v}) (range)) (gen/stagger 1 (repeat {:f :read})))
   :final-generator (gen/each-thread {:f :read})
   :checker (checker/set-full {:linearizable? true})})

(defn unique-ids
  "Numbers of an identity column are never given twice."
  [_opts]
  {:client (client ["CREATE TABLE IF NOT EXISTS ticket (id BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY, n INT)"]
                   (fn [conn _test op]
                     (ok (assoc op :value (:id (row conn "INSERT INTO ticket (n) VALUES (1) RETURNING id"))))))
   :generator (repeat {:f :generate})
   :checker (checker/unique-ids)})

;; Transactions that decide by what they read

(defn transfers
  "Transfers between accounts: every read sees the same total."
  [_opts]
  (let [{:keys [accounts total-amount] :as test} (bank/test)]
    (assoc test
           :refusals #{"23514"}
           :client
           (client ["CREATE TABLE IF NOT EXISTS account (id INT PRIMARY KEY, balance INT CHECK (balance >= 0))"
                    (str "INSERT INTO account VALUES "
                         (str/join ", " (for [id accounts] (str "(" id ", " (if (zero? id) total-amount 0) ")")))
                         " ON CONFLICT DO NOTHING")]
                   (fn [conn _test {:keys [f] {:keys [from to amount]} :value :as op}]
                     (case f
                       :read (ok (assoc op :value (into {} (map (juxt :id :balance)) (rows conn "SELECT id, balance FROM account"))))
                       :transfer (do (jdbc/with-transaction [tx conn]
                                       (rows tx "UPDATE account SET balance = balance - ? WHERE id = ?" amount from)
                                       (rows tx "UPDATE account SET balance = balance + ? WHERE id = ?" amount to))
                                     (ok op))))))))

(defn write-skew
  "Two transactions that each insert a row unless the other one's row is there: only one may commit."
  [_opts]
  (let [table #(str "CREATE TABLE IF NOT EXISTS skew_" % " (id INT PRIMARY KEY, k INT, v INT)")]
    {:client (client [(table "a") (table "b")]
                     (fn [conn _test {[k [a b]] :value :as op}]
                       (jdbc/with-transaction [tx conn]
                         (let [taken (mapcat #(rows tx (str "SELECT id FROM skew_" % " WHERE k = ? AND v % 3 = 0") k)
                                             ["a" "b"])]
                           (if (seq taken)
                             (assoc op :type :fail :error :taken)
                             (do (rows tx (str "INSERT INTO skew_" (if a "a" "b") " VALUES (?, ?, 30)") (or a b) k)
                                 (ok op)))))))
     :generator (adya/g2-gen)
     :checker (adya/g2-checker)}))

(def locking-clauses ["" "" "FOR UPDATE" "FOR SHARE"])

(def workloads
  {:append (partial list-append "serializable" :strict-serializable [""])
   :append-locked (partial list-append "serializable" :strict-serializable locking-clauses)
   :append-repeatable-read (partial list-append "repeatable read" :strong-snapshot-isolation [""])
   :append-read-committed (partial list-append "read committed" :read-committed locking-clauses)
   :wr rw-register
   :register linearizable
   :bank transfers
   :bank-read-committed #(assoc (transfers %) :level "read committed")
   :set elements
   :long-fork fork
   :write-skew write-skew
   :unique-ids unique-ids
   :counter locks/counter
   :constraints locks/constraints
   :queue locks/queue
   :mutex locks/mutex
   :notifications locks/notifications})
