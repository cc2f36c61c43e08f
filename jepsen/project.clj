(defproject jepsen.mynode "0.1.0"
  :description "Jepsen tests for MyNode, a distributed SQL database"
  :license {:name "Apache-2.0"}
  :dependencies [[org.clojure/clojure "1.12.7"]
                 [jepsen "0.3.11"]
                 [com.github.seancorfield/next.jdbc "1.3.1070"]
                 [org.postgresql/postgresql "42.7.15"]]
  :main jepsen.mynode
  :jvm-opts ["-Xmx4g" "-Djava.awt.headless=true"])
